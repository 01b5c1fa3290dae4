package worker

import (
	"crypto/ed25519"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"golang.org/x/crypto/ssh"
)

// asUser gives the worker a home with these git settings.
func asUser(t *testing.T, gitconfig string) {
	t.Helper()
	home := t.TempDir()
	t.Setenv("HOME", home)
	t.Setenv("XDG_CONFIG_HOME", "")
	if err := os.WriteFile(filepath.Join(home, ".gitconfig"), []byte(gitconfig), 0o600); err != nil {
		t.Fatal(err)
	}
}

// TestCredentialHelperOfTheWorker has a repository, a submodule and a file of Git LFS behind
// one password, which stands in no URL and which the build does not see.
func TestCredentialHelperOfTheWorker(t *testing.T) {
	needLFS(t)
	lib, repo := newRepo(t), newRepo(t)
	lib.commit("lib.txt", "library")
	if err := os.Rename(lib.dir, filepath.Join(filepath.Dir(repo.dir), "lib")); err != nil {
		t.Fatal(err)
	}
	lib.dir = filepath.Join(filepath.Dir(repo.dir), "lib")
	repo.addSubmodule("out/lib", "../lib", lib)
	sha := repo.commit(".gitattributes", lfsAttributes, "out/model.bin", pointerTo("large"))
	srv := lfsServer(t, repo, "large")
	url := srv.URL + "/repo"

	asUser(t, "[user]\n\tname = somebody\n")
	build(t, SandboxOff, jobFor(url, sha, "true")).mustFail(t, "cannot fetch from repository "+url, "the worker needs access: a credential helper")

	// Settings that would change what a fetch does, or run something, have no effect.
	asUser(t, `[credential]
	helper = "!f() { echo username=deploy; echo password=hunter2; }; f"
[core]
	hooksPath = /nowhere
	fsmonitor = /nowhere/monitor
[fetch]
	prune = true
	pruneTags = true
	recurseSubmodules = on-demand
[filter "lfs"]
	smudge = /nowhere/smudge
	process = /nowhere/process
	required = true
`)
	modes(t, func(t *testing.T, mode SandboxMode) {
		r := build(t, mode, jobFor(url, sha, "if grep -r 'hunter[2]' /src \"$HOME\" .; then exit 1; fi; env"))
		files := r.blobs.files(t, r.mustComplete(t).Artifact.Digest)
		if files["lib/lib.txt"] != "library" || files["model.bin"] != "large" {
			t.Errorf("got %v", files)
		}
		if log := r.leader.logText(); strings.Contains(log, "hunter2") {
			t.Errorf("the log tells a secret:\n%s", log)
		}
	})
}

// sshHost serves the repositories below dir to whoever has the key.
func sshHost(t *testing.T, dir string, key ssh.PublicKey, host ssh.Signer) (addr string) {
	t.Helper()
	conf := &ssh.ServerConfig{PublicKeyCallback: func(_ ssh.ConnMetadata, k ssh.PublicKey) (*ssh.Permissions, error) {
		if string(k.Marshal()) == string(key.Marshal()) {
			return nil, nil
		}
		return nil, errors.New("unknown key")
	}}
	conf.AddHostKey(host)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var all sync.WaitGroup
	t.Cleanup(func() {
		l.Close()
		all.Wait()
	})
	all.Go(func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			all.Go(func() {
				defer conn.Close()
				c, channels, requests, err := ssh.NewServerConn(conn, conf)
				if err != nil {
					return // who has another key, or does not know this host
				}
				defer c.Close()
				all.Go(func() { ssh.DiscardRequests(requests) })
				for ch := range channels {
					serveSession(dir, ch)
				}
			})
		}
	})
	return l.Addr().String()
}

// serveSession runs git-upload-pack, once.
func serveSession(dir string, ch ssh.NewChannel) {
	session, requests, err := ch.Accept()
	if err != nil {
		return
	}
	defer session.Close()
	for r := range requests {
		if r.Type != "exec" {
			_ = r.Reply(false, nil)
			continue
		}
		_ = r.Reply(true, nil)
		var ask struct{ Command string }
		status := struct{ Code uint32 }{1}
		if name, ok := strings.CutPrefix(strings.TrimSpace(string(r.Payload[4:])), "git-upload-pack "); ok {
			ask.Command = strings.Trim(name, "'")
			cmd := exec.Command("git", "-c", "safe.directory=*", "upload-pack", filepath.Join(dir, ask.Command))
			in, err := cmd.StdinPipe()
			if err == nil {
				go func() { // ends with the session
					_, _ = io.Copy(in, session)
					in.Close()
				}()
				cmd.Stdout, cmd.Stderr = session, session.Stderr()
				if cmd.Run() == nil {
					status.Code = 0
				}
			}
		}
		_, _ = session.SendRequest("exit-status", false, ssh.Marshal(status))
		return
	}
}

func sshKey(t *testing.T) (ssh.Signer, []byte) {
	t.Helper()
	_, private, err := ed25519.GenerateKey(nil)
	if err != nil {
		t.Fatal(err)
	}
	signer, err := ssh.NewSignerFromKey(private)
	if err != nil {
		t.Fatal(err)
	}
	block, err := ssh.MarshalPrivateKey(private, "")
	if err != nil {
		t.Fatal(err)
	}
	return signer, pem.EncodeToMemory(block)
}

// TestKeysOfTheWorker has the real ssh ask a host for a repository and its submodule.
func TestKeysOfTheWorker(t *testing.T) {
	if _, err := exec.LookPath("ssh"); err != nil {
		t.Skip("ssh is not installed here: apt-get install openssh-client")
	}
	repo := newRepo(t)
	sha := repo.commit("f", "x")
	user, userKey := sshKey(t)
	host, _ := sshKey(t)
	_, strangerKey := sshKey(t)
	addr := sshHost(t, filepath.Dir(repo.dir), user.PublicKey(), host)
	url := "ssh://git@" + addr + "/repo"

	files := t.TempDir()
	name, port, _ := strings.Cut(addr, ":")
	for file, text := range map[string][]byte{
		"user": userKey, "stranger": strangerKey, "nobody": nil,
		"known": fmt.Appendf(nil, "[%s]:%s %s", name, port, ssh.MarshalAuthorizedKey(host.PublicKey())),
	} {
		if err := os.WriteFile(filepath.Join(files, file), text, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	command := func(key, known string) string {
		return fmt.Sprintf("ssh -F none -oBatchMode=yes -oIdentitiesOnly=yes -oIdentityAgent=none -i %s -oUserKnownHostsFile=%s",
			filepath.Join(files, key), filepath.Join(files, known))
	}
	for _, c := range []struct {
		name, config, env, want string
	}{
		{"by core.sshCommand", "[core]\n\tsshCommand = " + command("user", "known") + "\n", "", ""},
		{"by GIT_SSH_COMMAND", "", command("user", "known"), ""},
		{"another key", "", command("stranger", "known"), "the worker's user needs an ssh key with read access to this repository"},
		{"unknown host", "", command("user", "nobody"), "add its key to the known_hosts of the worker's user"},
	} {
		t.Run(c.name, func(t *testing.T) {
			asUser(t, c.config)
			if c.env != "" {
				t.Setenv("GIT_SSH_COMMAND", c.env)
			}
			r := build(t, SandboxOff, jobFor(url, sha, "mkdir out; cp f out"))
			if c.want != "" {
				r.mustFail(t, c.want)
				return
			}
			r.mustComplete(t)
		})
	}
}
