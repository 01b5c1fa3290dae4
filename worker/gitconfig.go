package worker

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/url"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// gitConfig is git's entire configuration for local operations: no hooks, helpers, filters or background work.
// Repository ownership is not checked, since nothing in a repository is executed.
const gitConfig = `[core]
	hooksPath = /dev/null
	fsmonitor = false
[safe]
	directory = *
	bareRepository = explicit
[protocol]
	allow = never
[protocol "https"]
	allow = always
[protocol "ssh"]
	allow = always
[protocol "git"]
	allow = always
[protocol "file"]
	allow = %s
[protocol "ext"]
	allow = never
[gc]
	auto = 1000
	autoPackLimit = 100
	autoDetach = false
[maintenance]
	auto = false
[fetch]
	unpackLimit = 1
	prune = false
	pruneTags = false
	recurseSubmodules = false
	writeCommitGraph = false
[submodule]
	recurse = false
[advice]
	detachedHead = false
`

// remoteDefaults disables prompts and sets timeouts for remote operations. The worker's own git settings can override
// it. The minimum speed applies only if they set lowSpeedTime, because a host sends just five bytes every few seconds while
// it prepares a pack. waitForStall detects a silent host.
const remoteDefaults = `[core]
	askPass = /bin/false
	sshCommand = ssh -oBatchMode=yes -oConnectTimeout=20 -oServerAliveInterval=15
[http]
	followRedirects = initial
	lowSpeedLimit = 1000
	lowSpeedTime = 0
`

// git runs the git program with Starling's configuration. Remote operations also use the worker's keys, credential
// helpers and proxies.
type git struct {
	program string
	local   []string // environment for local operations
	remote  []string
	minFree int64
	// fileRepos: URLs may name repositories on this disk.
	fileRepos bool

	stallTimeout time.Duration
	lookupHost   func(ctx context.Context, host string) ([]string, error)
}

// newGit finds git and writes its settings below dir.
func newGit(dir string, cfg *Config) (*git, error) {
	program, err := exec.LookPath("git")
	if err != nil {
		return nil, fmt.Errorf("build: a worker needs git: %w", err)
	}
	file := "never"
	if cfg.AllowFileRepos {
		file = "always"
	}
	ours := fmt.Sprintf(gitConfig, file)
	home := os.Getenv("HOME")
	if u, err := user.Current(); home == "" && err == nil {
		home = u.HomeDir // a system service may run without HOME
	}
	var remote strings.Builder
	remote.WriteString(remoteDefaults)
	for _, path := range userGitConfigs(home) {
		if f, err := os.Open(path); err == nil {
			f.Close()
		} else if !errors.Is(err, fs.ErrNotExist) { // git would refuse to run
			cfg.Logger.Warn("cannot read the git configuration; fetching without it", "file", path, "err", err)
			continue
		}
		remote.WriteString(include(path)) // even if missing, since it may be created later
	}
	remote.WriteString(ours)
	if cfg.GitConfigFile != "" {
		remote.WriteString(include(cfg.GitConfigFile))
	}
	g := &git{program: program, minFree: cfg.MinFreeBytes, fileRepos: cfg.AllowFileRepos}
	g.stallTimeout, g.lookupHost = gitStallTimeout, net.DefaultResolver.LookupHost
	for name, text := range map[string]string{"gitconfig": ours, "gitconfig-remote": remote.String()} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte("# Written by starling at every start.\n"+text), 0o600); err != nil {
			return nil, fmt.Errorf("build: git settings: %w", err)
		}
	}
	always := []string{
		"HOME=" + home, "GIT_CONFIG_NOSYSTEM=1", "GIT_TERMINAL_PROMPT=0", "GIT_NO_REPLACE_OBJECTS=1",
		"GIT_ATTR_NOSYSTEM=1", "GIT_OPTIONAL_LOCKS=0", "GIT_DEFAULT_REF_FORMAT=files", "LC_ALL=C",
	}
	g.local = append([]string{"PATH=" + os.Getenv("PATH"), "GIT_CONFIG_GLOBAL=" + filepath.Join(dir, "gitconfig")}, always...)
	g.remote = append([]string{"SSH_ASKPASS=/bin/false"}, remoteEnv(os.Environ())...)
	g.remote = append(append(g.remote, "GIT_CONFIG_GLOBAL="+filepath.Join(dir, "gitconfig-remote")), always...)
	return g, nil
}

func include(path string) string { return fmt.Sprintf("[include]\n\tpath = %q\n", path) }

// userGitConfigs lists the configuration files of the worker's user, in increasing order of precedence.
func userGitConfigs(home string) []string {
	files := []string{"/etc/gitconfig"}
	if path := os.Getenv("GIT_CONFIG_GLOBAL"); path != "" {
		return append(files, path)
	}
	if home == "" {
		return files
	}
	xdg := os.Getenv("XDG_CONFIG_HOME")
	if xdg == "" {
		xdg = filepath.Join(home, ".config")
	}
	return append(files, filepath.Join(xdg, "git", "config"), filepath.Join(home, ".gitconfig"))
}

// remoteEnv filters the worker's environment. It keeps what ssh, proxies and credential helpers may need, and drops the
// variables that could point git at another repository.
func remoteEnv(env []string) []string {
	access := []string{"GIT_SSH", "GIT_SSL_", "GIT_HTTP_", "GIT_PROXY_", "GIT_ASKPASS", "GIT_CONFIG_COUNT", "GIT_CONFIG_KEY_", "GIT_CONFIG_VALUE_"}
	return slices.DeleteFunc(slices.Clone(env), func(v string) bool {
		return strings.HasPrefix(v, "GIT_") && !slices.ContainsFunc(access, func(a string) bool { return strings.HasPrefix(v, a) })
	})
}

// environment returns the environment for a remote or a local git operation.
func (g *git) environment(remote bool) []string {
	if remote {
		return slices.Clone(g.remote)
	}
	return slices.Clone(g.local)
}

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
