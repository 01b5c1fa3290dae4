package worker

import (
	"net/url"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/starlingdeploy/starling/internal/host/outbound"
	"github.com/starlingdeploy/starling/pkg/starling"
)

const maxRepoURLBytes = 2048

// scpRE matches ssh's short form, user@host:path. A host never begins with a dash, or
// ssh would take it for an option.
var scpRE = regexp.MustCompile(`^(?:[A-Za-z0-9_][A-Za-z0-9_.-]*@)?[A-Za-z0-9_][A-Za-z0-9_.-]*:[^:]`)

// userinfoRE matches the login of a URL in the misformatted server errors of git-lfs.
var userinfoRE = regexp.MustCompile(`Userinfo=&\{.*? (true|false)\}`)

// mask hides the secrets of url in what git says, in whatever form git repeats them, and
// those of any other URL in it.
func mask(said, repo string) string {
	var secrets outbound.Secrets
	if u, err := url.Parse(repo); err == nil && u.Scheme != "" {
		if password, ok := u.User.Password(); ok || u.Scheme != "ssh" {
			secrets.AddLogin(u.User.Username(), password)
		}
		for _, values := range u.Query() {
			secrets.Add(values...)
		}
	}
	return secrets.Mask(starling.MaskURLs(userinfoRE.ReplaceAllString(said, starling.Mask)))
}

func isOnDisk(repo string) bool { return filepath.IsAbs(repo) || strings.HasPrefix(repo, "file:///") }

// checkRepoURL refuses everything but https, ssh (also user@host:path), git and, where
// allowed, file URLs and absolute paths.
func checkRepoURL(repo string, allowFile bool) error {
	const field = "source.git"
	bad := func(why string) error { return starling.Invalidf(field, "%.200q: %s", starling.MaskURLs(repo), why) }
	switch {
	case repo == "" || len(repo) > maxRepoURLBytes:
		return starling.Invalidf(field, "want a URL of 1 to %d bytes", maxRepoURLBytes)
	case strings.HasPrefix(repo, "-"):
		return bad("must not begin with a dash")
	case strings.ContainsFunc(repo, func(r rune) bool { return r < ' ' || r == 0x7f }):
		return bad("contains a control character")
	case isOnDisk(repo):
		if !allowFile {
			return bad("repositories on the worker's disk are not allowed here")
		}
		return nil
	}
	if !strings.Contains(repo, "://") {
		if !scpRE.MatchString(repo) {
			return bad("use an https, ssh or git URL")
		}
		return nil
	}
	u, err := url.Parse(repo)
	if err != nil {
		return starling.Invalidf(field, "is not a valid URL: percent-encode special characters in its user name and password")
	}
	switch {
	case u.Scheme != "https" && u.Scheme != "ssh" && u.Scheme != "git":
		return bad("use an https, ssh or git URL")
	case u.Host == "" || strings.HasPrefix(u.Host, "-") || strings.HasPrefix(u.User.Username(), "-"):
		return bad("has no usable host")
	}
	return nil
}
