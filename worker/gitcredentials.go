package worker

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// Credential helpers (gitcredentials(7)). They use only shell builtins, so no process gets a credential as an argument.
const (
	envHelper  = `!f() { test "$1" != get || printf 'username=%s\npassword=%s\n' "$STARLING_GIT_USER" "$STARLING_GIT_PASSWORD"; }; f`
	quitHelper = `!f() { echo quit=1; }; f` // prevents a prompt, whose argument would name the user
)

var refusedRE = regexp.MustCompile(`Authentication failed|returned error: 40[134]|not found`)

// call runs git. The credentials of c.url are removed from the arguments, which every user of the host can read, and
// passed in the environment instead.
func (g *git) call(ctx context.Context, c gitCall, args ...string) (string, error) {
	i := slices.Index(args, c.url)
	if i >= 0 && c.url != "" && starling.MaskURLs(c.url) == c.url { // a rewrite in the worker's settings may add credentials
		rewritten, err := g.execute(ctx, gitCall{repo: c.repo, dir: c.dir, url: c.url, env: c.env}, "ls-remote", "--get-url", "--", c.url)
		if err != nil {
			return "", err
		}
		if rewritten = strings.TrimSpace(rewritten); strings.HasPrefix(rewritten, "https://") && starling.MaskURLs(rewritten) != rewritten {
			c.url = rewritten
		}
	}
	u, err := url.Parse(c.url)
	if i < 0 || err != nil || u.Host == "" || starling.MaskURLs(c.url) == c.url {
		return g.execute(ctx, c, args...) // checkRepoURL has refused URLs that cannot be parsed
	}
	args = slices.Clone(args)
	args[i] = publicURL(c.url)
	if u.Scheme != "https" || u.User == nil {
		return g.execute(ctx, c, args...)
	}
	password, hasPassword := u.User.Password()
	if strings.ContainsAny(u.User.Username()+password, "\x00\r\n") {
		return "", starling.Invalidf("source.git", "the user name or password contains a control character")
	}
	scope := "credential.https://" + u.Host
	keepURL := gitSetting{"url." + args[i] + ".insteadOf", args[i]} // the worker's rewrites do not match a URL with credentials
	own := c
	own.env = append(slices.Clone(c.env), "STARLING_GIT_USER="+u.User.Username(), "STARLING_GIT_PASSWORD="+password)
	// The empty value disables the worker's helpers, which could store the password or offer it to other apps.
	own.settings = []gitSetting{keepURL, {scope + ".helper", ""}, {scope + ".helper", envHelper}}
	out, err := g.execute(ctx, own, args...)
	if failed, ok := errors.AsType[*gitError](err); hasPassword || !ok || !refusedRE.MatchString(failed.said) {
		return out, err
	}
	// The user name is no token, so the worker's helpers may know its password.
	c.settings = []gitSetting{keepURL, {scope + ".username", u.User.Username()}, {scope + ".helper", quitHelper}}
	out, second := g.execute(ctx, c, args...)
	if failed, ok := errors.AsType[*gitError](second); ok && strings.Contains(failed.said, "told us to quit") {
		return "", err
	}
	return out, second
}

// gitSetting is a configuration entry that is passed in the environment and never written to a file.
type gitSetting struct{ key, value string }

// withSettings adds settings after those that env already has.
func withSettings(env []string, settings []gitSetting) []string {
	if len(settings) == 0 {
		return env
	}
	count := 0
	for _, v := range env {
		if text, ok := strings.CutPrefix(v, "GIT_CONFIG_COUNT="); ok {
			if n, err := strconv.Atoi(text); err == nil {
				count = n
			}
		}
	}
	for i, s := range settings {
		env = append(env, fmt.Sprintf("GIT_CONFIG_KEY_%d=%s", count+i, s.key), fmt.Sprintf("GIT_CONFIG_VALUE_%d=%s", count+i, s.value))
	}
	return append(env, fmt.Sprint("GIT_CONFIG_COUNT=", count+len(settings)))
}

// lfsRemote returns the URL for git-lfs. It uses HTTPS credentials itself, but would pass others to ssh as an argument.
func lfsRemote(repo string) gitSetting {
	if u, err := url.Parse(repo); err == nil && u.Scheme == "ssh" {
		repo = publicURL(repo)
	}
	return gitSetting{"remote.origin.url", repo}
}
