package scaffold

import (
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/starlingdeploy/starling/internal/base/lazyregexp"
	"github.com/starlingdeploy/starling/internal/base/namelist"
	"github.com/starlingdeploy/starling/internal/builds/dockerfile"
)

const (
	defaultBuildMemoryMB = 4096
	besideHeapMB         = 2048 // what a build needs in addition to the heap that it asks for
)

// image is how a Dockerfile is built and run. Its paths start at the repository's root.
type image struct {
	file, context, target string
	memoryMB              int    // 0: the default
	port                  string // empty: unknown
	volumes               map[string]string
	noInit                bool
}

// FromDockerfile describes the app that a Dockerfile builds. root and dir are as for Detect.
// name is the file's path from dir; if it is empty, dir is searched.
func FromDockerfile(root fs.FS, dir, name string) (*App, error) {
	r := newRepo(root)
	if name == "" {
		found := r.sub(dir).dockerfiles()
		if len(found) == 0 {
			return nil, errors.New("found no Dockerfile or Containerfile; name one with --dockerfile=FILE")
		} else if len(found) > 1 {
			return nil, fmt.Errorf("found several Dockerfiles (%s); choose one with --dockerfile=FILE", some(found))
		}
		name = found[0]
	}
	file := path.Join(dir, name)
	if !r.isRegular(file) {
		return nil, fmt.Errorf("%s is not a file in the repository", name)
	}
	a := &App{Kind: "Dockerfile", image: &image{file: file, volumes: map[string]string{}}, public: publicFolders{}}
	text := r.readUpTo(file, dockerfile.MaxBytes+1)
	f, err := a.parseTarget([]byte(text))
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	text = commentLineRE().ReplaceAllString(text, "")
	a.chooseContext(r, f, text)
	a.shares = !within(a.image.context, dir) || !within(file, dir)
	a.inspectBuild(f, text)
	a.inspectContainer(f)
	if len(a.image.volumes) == 0 {
		a.notef("A container keeps only its volumes. If the app or its base image stores data, list the directories in container.volumes, and set deploy.targets to one machine.")
	}
	a.noteServices(r.at(a.image.context))
	a.findImageFolders(r.at(a.image.context), f)
	return a, nil
}

func within(name, dir string) bool { return strings.HasPrefix(name+"/", dir+"/") }

// some lists at most maxNamedFiles of the names.
func some(names []string) string { return namelist.First(names, maxNamedFiles) }

var (
	dockerfileNameRE = lazyregexp.New(`^(?:(?:Docker|Container)file(?:[._-][\w-]+)?|(?:[\w-]+\.)?[Dd]ockerfile)$`)
	notForReleaseRE  = lazyregexp.New(`(?i)(?:^|[/._-])(?:dev|develop|development|debug|tests?|e2e|ci|lint|docs|md|ejs|erb|j2|tmpl|tpl|template|dockerignore)(?:$|[/._-])`)
	packagingDirRE   = lazyregexp.New(`(?i)(?:^|/)\.?(?:docker(?:files)?|containers?|build|deploy(?:ments?)?|packaging|contrib|scripts|infra|ops)(?:/.*)?$`)
	heapSizeRE       = lazyregexp.New(`max[-_]old[-_]space[-_]size=(\d{1,5})\b`)
	platformArgRE    = lazyregexp.New(`^(?:BUILD|TARGET)(?:OS|ARCH|PLATFORM|VARIANT)$`)
)

// dockerfiles returns the directory's own Dockerfile, or else the best candidates in and below it.
func (r repo) dockerfiles() []string {
	for _, name := range []string{"Dockerfile", "Containerfile"} {
		if r.isRegular(name) {
			return []string{name}
		}
	}
	found := r.files(func(name string) bool {
		return dockerfileNameRE().MatchString(path.Base(name)) && !notForReleaseRE().MatchString(name)
	})
	return slices.DeleteFunc(found, func(name string) bool {
		return path.Base(name) != "Dockerfile" && r.isRegular(path.Join(path.Dir(name), "Dockerfile"))
	})
}

// parseTarget selects the last stage, unless that is for development and another is for production.
func (a *App) parseTarget(text []byte) (*dockerfile.File, error) {
	f, err := dockerfile.Parse(text, dockerfile.Options{})
	if err != nil || !notForReleaseRE().MatchString(f.Target.Name) {
		return f, err
	}
	a.notef("The last stage, %s, does not seem to be for production. Check that build.target names the stage to deploy.", f.Target.Name)
	for _, name := range []string{"production", "prod", "release", "runtime", "final"} {
		if other, err := dockerfile.Parse(text, dockerfile.Options{Target: name}); err == nil {
			a.image.target = other.Target.Name
			return other, nil
		}
	}
	return f, nil
}

// chooseContext selects the directory, from the Dockerfile's up to the root, that has most of the files that the build reads.
func (a *App) chooseContext(r repo, f *dockerfile.File, text string) {
	sources := slices.DeleteFunc(copiedFiles(f), isRemote)
	missingIn := func(dir string) []string {
		return slices.DeleteFunc(slices.Clone(sources), func(pattern string) bool {
			found, _ := fs.Glob(r.at(dir).FS, path.Join(".", path.Clean("/"+pattern))) // a malformed pattern matches nothing
			return len(found) > 0
		})
	}
	own := path.Dir(a.image.file)
	best := path.Clean(packagingDirRE().ReplaceAllString(own, ""))
	if strings.Contains(best, "/") && strings.Contains(text, best) { // the file spells paths from the root
		best = "."
	}
	for dir, done := own, false; !done; dir, done = path.Dir(dir), dir == "." {
		if len(missingIn(dir)) < len(missingIn(best)) {
			best = dir
		}
	}
	if a.image.context = best; own != "." {
		a.notef("%s is built with the repository's directory %q as its context. If it expects another, set build.context.", a.image.file, best)
	}
	optional := func(pattern string) bool { return strings.HasSuffix(pattern, "*") } // as in COPY yarn.lock*
	if missing := slices.DeleteFunc(missingIn(best), optional); len(missing) > 0 {
		a.notef("The repository lacks %s, which the Dockerfile copies. Workers build only committed files, so add a stage that makes what is missing.", some(missing))
	}
}

func isRemote(source string) bool {
	return strings.Contains(source, "://") || strings.HasPrefix(source, "git@")
}

// copiedFiles returns the patterns and URLs that a build reads, other than from stages and images.
func copiedFiles(f *dockerfile.File) (sources []string) {
	for _, in := range f.Instructions() {
		if _, fromStage := in.Flag("from"); copies(in) && !fromStage && !in.Heredoc {
			sources = append(sources, in.Words[:len(in.Words)-1]...)
		}
		for _, m := range in.Mounts("bind") {
			if m["from"] == "" {
				sources = append(sources, m["source"]+m["src"])
			}
		}
	}
	return slices.Compact(slices.Sorted(slices.Values(sources)))
}

func copies(in dockerfile.Instruction) bool {
	return (in.Command == "COPY" || in.Command == "ADD") && len(in.Words) > 1
}

// inspectBuild finds what the build needs: the network, memory, arguments and secrets.
func (a *App) inspectBuild(f *dockerfile.File, text string) {
	runs := slices.ContainsFunc(f.Instructions(), func(in dockerfile.Instruction) bool { return in.Command == "RUN" })
	a.offline = !runs && !slices.ContainsFunc(copiedFiles(f), isRemote)
	for _, m := range heapSizeRE().FindAllStringSubmatch(text, -1) {
		if heapMB, err := strconv.Atoi(m[1]); err == nil && heapMB+besideHeapMB > defaultBuildMemoryMB {
			a.image.memoryMB = max(a.image.memoryMB, heapMB+besideHeapMB)
		}
	}
	unset := slices.DeleteFunc(slices.Compact(slices.Sorted(slices.Values(f.Args))), func(name string) bool {
		return platformArgRE().MatchString(name) || strings.Contains(text, "ARG "+name+"=")
	})
	if len(unset) > 0 {
		a.notef("These arguments have no default: %s. Set those that the build needs in build.args.", some(unset))
	}
	for _, id := range f.SecretIDs() {
		a.notef("The build mounts the secret %s. To provide it, add %q to build.secrets, and use starling secret set.", id, dockerfile.SecretName(id))
	}
}
