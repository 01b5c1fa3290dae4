package scaffold

import (
	"io/fs"
	"path"
	"regexp"
	"strings"

	"github.com/starlingdeploy/starling/internal/base/lazyregexp"
)

// at returns another directory of the repository, by its path from the root.
func (r repo) at(dir string) repo {
	sub, err := fs.Sub(r.root, dir)
	if err != nil { // not a path in the repository
		return r
	}
	return repo{FS: sub, root: r.root, dir: dir}
}

func (r repo) sub(dir string) repo { return r.at(path.Join(r.dir, dir)) }

// workspace returns the directory whose package manager and lock file apply to the package in r.
func (r repo) workspace() repo {
	if r.first(lockFiles...) != "" {
		return r
	}
	for parent := r; parent.dir != "."; {
		if parent = r.at(path.Dir(parent.dir)); parent.hasMember(strings.TrimPrefix(r.dir, parent.dir+"/")) {
			return parent
		}
	}
	return r
}

// listItemRE matches a path pattern in a JSON or YAML list.
var listItemRE = lazyregexp.New(`(?:- |[\[,])\s*["']?(!?)([\w.*@/-]+)`)

func (r repo) hasMember(dir string) (member bool) {
	p, _ := r.readPackage() // a pnpm workspace needs none
	for _, m := range listItemRE().FindAllStringSubmatch(string(p.Workspaces)+commentLineRE().ReplaceAllString(r.read("pnpm-workspace.yaml"), ""), -1) {
		pattern := strings.NewReplacer(`/\*\*`, `(?:/.*)?`, `\*\*`, `.*`, `\*`, `[^/]*`).Replace(regexp.QuoteMeta(path.Clean(m[2])))
		if matches, err := regexp.MatchString("^"+pattern+"$", dir); err == nil && matches {
			member = m[1] == ""
		}
	}
	return member
}

// needsBun reports whether a Bun project has dependencies that npm refuses.
func (r repo) needsBun(pinned string) bool {
	if r.first("bun.lock", "bun.lockb") == "" && !strings.HasPrefix(pinned, "bun@") {
		return false
	}
	name, _ := r.find(r.sources(".json"), `"(?:workspace|catalog):`)
	return name != ""
}
