package worker

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"slices"
	"strings"
	"time"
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
