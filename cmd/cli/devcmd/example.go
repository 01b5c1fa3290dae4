//go:build linux

package devcmd

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/cmd/cli/command"
	"github.com/starlingdeploy/starling/cmd/cli/console"
	"github.com/starlingdeploy/starling/cmd/cli/view"
	"github.com/starlingdeploy/starling/internal/config/appfile"
)

const exampleName = "example"

// The example's app file. Its placeholders take exampleSource, if it is built, and the program that serves it.
const (
	exampleFile = `# After a change of this file: starling app apply starling.hcl
app "example" {
%s  deploy {
    targets = "role == web"
    # Any program that listens at $PORT. This one serves the release's files.
    run = [%s, "dev", "serve"]
    # A proxy owns the public port, so that no request fails while releases change.
    switch         = "proxy"
    listen_address = "127.0.0.1"
    # To see a release fail and be reverted, deploy one without the file site/healthz.
    health {
      http          = "http://127.0.0.1:$PORT/healthz"
      interval      = "200ms"
      healthy_after = "500ms"
      deadline      = "30s"
    }
  }
}
`
	exampleSource = `  source {
    git    = %s
    branch = "main"
  }
  build {
    command = ["cp", "-Rv", "site", "out"]
    output  = "out"
  }
`
)

// devExample is the app that starling dev begins with. It needs no toolchain: it is a web site, and this program serves it.
type devExample struct {
	dir     string
	program string
	built   bool // from commits, by workers; otherwise its folder is pushed
}

// create writes the example, commits it and applies its app.
func (e *devExample) create(ctx context.Context, api *client.Client) error {
	source := ""
	if e.built {
		source = fmt.Sprintf(exampleSource, hclString(e.dir))
	}
	spec := fmt.Sprintf(exampleFile, source, hclString(e.program))
	if err := os.MkdirAll(filepath.Join(e.dir, "site"), 0o755); err != nil {
		return err
	}
	for name, content := range map[string]string{"starling.hcl": spec, "site/index.html": "Hello from Starling.\n", "site/healthz": "ok\n"} {
		if err := os.WriteFile(filepath.Join(e.dir, name), []byte(content), 0o644); err != nil {
			return err
		}
	}
	if e.built {
		if err := e.commit(ctx); err != nil {
			return err
		}
	}
	apps, err := appfile.Parse(filepath.Join(e.dir, "starling.hcl"), []byte(spec))
	if err != nil {
		return err
	}
	_, err = api.ApplyApp(ctx, apps[0], nil)
	return err
}

func hclString(s string) string {
	return strings.NewReplacer("${", "$${", "%{", "%%{").Replace(strconv.Quote(s))
}

// commit creates the example's repository and first commit, independently of the user's git configuration.
func (e *devExample) commit(ctx context.Context) error {
	env := slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "GIT_") }) // GIT_DIR would select another repository
	for _, args := range [][]string{
		{"init", "--quiet", "--template="},
		{"symbolic-ref", "HEAD", "refs/heads/main"},
		{"config", "user.name", "You"},
		{"config", "user.email", "you@starling.example"},
		{"config", "commit.gpgSign", "false"},
		{"config", "core.hooksPath", ".git/hooks"},
		{"add", "--all", "--force"},
		{"commit", "--quiet", "--message", "Say hello"},
	} {
		git := exec.CommandContext(ctx, "git", args...)
		git.Dir, git.Env = e.dir, env
		if out, err := git.CombinedOutput(); err != nil {
			return fmt.Errorf("git %s: %w: %s", args[0], err, out)
		}
	}
	return nil
}

// guide returns instructions to deploy, change and roll back the example from any directory of another terminal. Each
// command has --addr, because STARLING_ADDR may name a real cluster there.
func (e *devExample) guide(style view.Style, addr string) string {
	command := func(words string) string { return fmt.Sprintf("%s %s --addr %s", e.called(), words, addr) }
	dir := console.ShellWord(e.dir)
	deploy := command("deploy " + exampleName + " --ref main")
	change := fmt.Sprintf("cd %s && echo 'Hello again.' >>site/index.html && ", dir)
	if e.built {
		change += "git commit -qam 'Say it again' && "
	} else {
		deploy = command(fmt.Sprintf(`deploy %s --artifact "$(%s)"`, exampleName, command("artifact push -q "+dir+"/site --app "+exampleName)))
	}
	return fmt.Sprintf("The app %q is in %s. In another terminal:\n\n1. Deploy it\n    %s\n2. Change it\n    %s\n3. Roll it back\n    %s\n\nFind its address: %s\n",
		exampleName, e.dir, style.Bold(deploy), style.Bold(change+deploy), style.Bold(command("rollback "+exampleName)),
		command("app endpoints "+exampleName))
}

// called returns the shell command for this executable: "starling" if PATH resolves to it, or else its path.
func (e *devExample) called() string {
	if found, err := exec.LookPath("starling"); err == nil {
		if found, err = filepath.EvalSymlinks(found); err == nil && found == e.program {
			return "starling"
		}
	}
	return console.ShellWord(e.program)
}

// devServeCommand is the example's program.
func devServeCommand() *cobra.Command {
	const requestWithin = 5 * time.Second
	return &cobra.Command{
		Use: "serve", Short: "Serve this folder's files on loopback, at $PORT", Hidden: true, Args: command.ExactArgs(0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			l, err := net.Listen("tcp", "127.0.0.1:"+os.Getenv("PORT"))
			if err != nil {
				return err
			}
			fmt.Fprintf(cmd.OutOrStdout(), "serving at http://%s\n", l.Addr())
			files := http.FileServer(http.Dir("."))
			srv := &http.Server{ReadTimeout: requestWithin, WriteTimeout: requestWithin, Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				w.Header().Set("Cache-Control", "no-store") // after a rollback the files are older than a browser's copy
				files.ServeHTTP(w, r)
			})}
			srv.SetKeepAlivesEnabled(false) // a kept-alive connection would stay with the previous release
			failed := make(chan error, 1)
			go func() { failed <- srv.Serve(l) }()
			select {
			case err := <-failed:
				return err
			case <-cmd.Context().Done():
				return srv.Shutdown(context.WithoutCancel(cmd.Context()))
			}
		},
	}
}
