package worker

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"os"
	"path"
	"slices"
	"strings"

	"github.com/starlingdeploy/starling/internal/base/namelist"
)

// gitlink is the mode of a submodule in git's index.
const gitlink = "160000 "

// submodules returns the submodules of a worktree, with the URLs to try.
func (c *checkout) submodules(ctx context.Context, t *worktree, p *part) ([]*part, error) {
	if t.kept.recorded() && !t.kept.record.HasSubmodules() {
		return nil, nil
	}
	at := make(map[string]string) // commit by path
	err := t.list(ctx, func(entry string) {
		if rest, ok := strings.CutPrefix(entry, gitlink); ok {
			about, name, _ := strings.Cut(rest, "\t")
			at[name], _, _ = strings.Cut(about, " ")
		}
	}, "ls-files", "--stage", "-z")
	if err != nil || len(at) == 0 {
		return nil, err
	}
	names := make([]string, 0, len(at))
	for name := range at {
		names = append(names, path.Join(p.path, name))
	}
	slices.Sort(names)
	if c.noSubmodules {
		c.out.printf("left empty because of GIT_SUBMODULE_STRATEGY: %s", listed(names))
		return nil, nil
	}
	known, err := gitmodules(ctx, t)
	if err != nil {
		return nil, err
	}
	var out []*part
	for _, full := range names {
		name := strings.TrimPrefix(strings.TrimPrefix(full, p.path), "/")
		s, ok := known[name]
		if ok && s.update == "none" {
			c.out.printf("submodule %s stays empty: .gitmodules sets update = none", full)
			continue
		}
		sub := &part{path: full, id: at[name]}
		if !ok || s.url == "" {
			return nil, sub.wrap(errors.New(".gitmodules has no URL for it: " +
				"add it with git submodule add, or remove it with git rm --cached"))
		}
		if sub.repos, err = c.urlsOf(t.repo, s.url); err != nil {
			return nil, sub.wrap(err)
		}
		if err := c.checkPlace(full); err != nil {
			return nil, sub.wrap(err)
		}
		out = append(out, sub)
	}
	return out, nil
}

// checkPlace checks that every component of a submodule's path is a real directory inside the checkout.
func (c *checkout) checkPlace(name string) error {
	root, err := os.OpenRoot(c.ws.src())
	if err != nil {
		return err
	}
	defer root.Close()
	for dir := name; dir != "."; dir = path.Dir(dir) {
		if info, err := root.Lstat(dir); err != nil || !info.IsDir() {
			return errors.Join(fmt.Errorf("%s is not a directory", dir), err)
		}
	}
	return nil
}

// submodule is an entry of .gitmodules.
type submodule struct{ path, url, update string }

// gitmodules reads .gitmodules as it was committed, by path.
func gitmodules(ctx context.Context, t *worktree) (map[string]submodule, error) {
	byName := make(map[string]submodule)
	if _, err := t.git.run(ctx, t.mirror, nil, "cat-file", "-e", t.commit+":.gitmodules"); err != nil {
		return nil, nil // there is none
	}
	err := t.list(ctx, func(entry string) {
		key, value, _ := strings.Cut(entry, "\n")
		key, ok := strings.CutPrefix(key, "submodule.")
		dot := strings.LastIndexByte(key, '.')
		if !ok || dot < 0 {
			return
		}
		s := byName[key[:dot]]
		switch key[dot+1:] { // git writes it in lower case
		case "path":
			s.path = path.Clean(value)
		case "url":
			s.url = value
		case "update":
			s.update = value
		}
		byName[key[:dot]] = s
	}, "config", "--list", "-z", "--blob", t.commit+":.gitmodules")
	if err != nil {
		return nil, fmt.Errorf(".gitmodules: %w", err)
	}
	byPath := make(map[string]submodule, len(byName))
	for _, s := range byName {
		byPath[s.path] = s
	}
	return byPath, nil
}

// urlsOf returns the URLs to try for a submodule of parent. On the same host, the first uses the parent's scheme and
// credentials, which are known to work. The URL as written comes next.
func (c *checkout) urlsOf(parent, written string) ([]string, error) {
	if strings.HasPrefix(written, "./") || strings.HasPrefix(written, "../") {
		written = relativeURL(parent, written)
	}
	var out []string
	if own := withParentAccess(parent, written); own != written && checkRepoURL(own, false) == nil {
		out = append(out, own)
	}
	if err := checkRepoURL(written, c.git.fileRepos); err == nil {
		out = append(out, written)
	} else if len(out) == 0 {
		return nil, err
	}
	return out, nil
}

// relativeURL resolves a URL of .gitmodules that begins with ./ or ../ as git does
// (git-submodule(1), add).
func relativeURL(parent, rel string) string {
	parent = strings.TrimRight(parent, "/")
	for {
		if rest, ok := strings.CutPrefix(rel, "./"); ok {
			rel = rest
			continue
		}
		rest, ok := strings.CutPrefix(rel, "../")
		if !ok {
			break
		}
		rel = rest
		if i := strings.LastIndexByte(parent, '/'); i >= 0 {
			parent = parent[:i]
		} else if i := strings.LastIndexByte(parent, ':'); i >= 0 { // host:path
			return parent[:i+1] + strings.TrimRight(rel, "/")
		}
	}
	return strings.TrimRight(parent+"/"+rel, "/")
}

// withParentAccess returns the URL of another repository on parent's host with parent's scheme,
// user and password; "" if it is on another host.
func withParentAccess(parent, other string) string {
	to, err := url.Parse(other)
	if err != nil || to.Host == "" {
		var ok bool
		if to, ok = parseShort(other); !ok {
			return ""
		}
	}
	if from, ok := parseShort(parent); ok {
		if !strings.EqualFold(from.Host, to.Hostname()) {
			return ""
		}
		return strings.TrimPrefix(from.User.String()+"@", "@") + from.Host + ":" + strings.TrimPrefix(to.Path, "/")
	}
	from, err := url.Parse(parent)
	if err != nil || from.Host == "" || !strings.EqualFold(from.Hostname(), to.Hostname()) ||
		from.Scheme == to.Scheme && from.Port() != to.Port() {
		return ""
	}
	out := *from
	out.Path, out.RawPath = "/"+strings.TrimPrefix(to.Path, "/"), ""
	return out.String()
}

// parseShort reads ssh's short form, user@host:path.
func parseShort(s string) (*url.URL, bool) {
	if strings.Contains(s, "://") || !scpRE.MatchString(s) {
		return nil, false
	}
	host, path, _ := strings.Cut(s, ":")
	u := &url.URL{Scheme: "ssh", Host: host, Path: path}
	if user, host, ok := strings.Cut(host, "@"); ok {
		u.User, u.Host = url.User(user), host
	}
	return u, true
}

// listed joins the first five names for a message, and counts the rest.
func listed(names []string) string { return namelist.First(names, 5) }
