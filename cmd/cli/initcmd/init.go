// Package initcmd has `starling init`, which writes the app file that package scaffold proposes.
package initcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/cmd/cli/applycmd"
	"github.com/starlingdeploy/starling/cmd/cli/command"
	"github.com/starlingdeploy/starling/cmd/cli/console"
	"github.com/starlingdeploy/starling/cmd/cli/exit"
	"github.com/starlingdeploy/starling/cmd/cli/fileio"
	"github.com/starlingdeploy/starling/cmd/cli/scaffold"
	"github.com/starlingdeploy/starling/cmd/cli/workdir"
	"github.com/starlingdeploy/starling/internal/config/appfile"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// findDockerfile is the value of --dockerfile without a file name.
const findDockerfile = "auto"

type initFlags struct {
	name, git, dockerfile string
	force                 bool
}

// Init returns `starling init`.
func Init() *cobra.Command {
	var f initFlags
	c := &cobra.Command{
		Use: "init [DIR]", Short: "Write an app file for the code in a directory", Args: command.AtMostOneArg,
		Long: "Detects a Go, Node.js, Python or Ruby app, a static site, a Procfile or else a Dockerfile, and writes a commented " + workdir.AppFileName + ".\n" +
			"It runs none of the app's code. It asks a cluster only to choose the machine of an app that keeps a database.",
		RunE: func(cmd *cobra.Command, args []string) error { return f.run(cmd, append(args, ".")[0]) },
	}
	c.Flags().StringVar(&f.name, "name", "", "name of the app (default: that of the directory)")
	c.Flags().StringVar(&f.git, "git", "", "URL from which workers fetch the code (default: the remote origin, or else the repository's path)")
	c.Flags().StringVar(&f.dockerfile, "dockerfile", "", "build the app's Dockerfile; --dockerfile=`FILE` names one, relative to DIR")
	c.Flags().Lookup("dockerfile").NoOptDefVal = findDockerfile
	c.Flags().BoolVar(&f.force, "force", false, "overwrite an existing "+workdir.AppFileName)
	return c
}

func (f *initFlags) run(cmd *cobra.Command, dir string) error {
	if info, err := os.Stat(dir); f.dockerfile != "" && err == nil && !info.IsDir() {
		return starling.Advise(exit.BadInput(fmt.Errorf("%s is not a directory", dir)), "to name a Dockerfile, write --dockerfile=FILE")
	}
	path := filepath.Join(dir, workdir.AppFileName)
	if _, err := os.Lstat(path); !f.force && !errors.Is(err, fs.ErrNotExist) {
		return starling.Advise(exit.BadInput(fmt.Errorf("%s already exists", path)), "use --force to overwrite it")
	}
	absolute, err := filepath.Abs(dir)
	if err != nil {
		return err
	}
	root := workdir.GitOutput(cmd.Context(), dir, "rev-parse", "--show-toplevel")
	subdirectory := strings.TrimSuffix(workdir.GitOutput(cmd.Context(), dir, "rev-parse", "--show-prefix"), "/")
	tree := os.DirFS(absolute)
	if subdirectory != "" {
		tree = os.DirFS(root)
	}
	app, err := fileio.UntilInterrupted(cmd.Context(), func() (*scaffold.App, error) { return f.detect(tree, subdirectory) })
	if err != nil && !errors.Is(err, scaffold.ErrUnknown) {
		return fmt.Errorf("%s: %w", dir, err)
	} else if err != nil {
		return starling.Advise(fmt.Errorf("%s: %w", dir, err), `add a Procfile with the line "web: COMMAND", or see docs/containers.md to deploy an image`)
	}
	source := cmp.Or(f.git, withoutCredentials(workdir.GitOutput(cmd.Context(), dir, "config", "--get", "remote.origin.url")))
	if source == "" {
		source = cmp.Or(root, absolute)
		app.Notes = append(app.Notes, "source.git is a local path, which only starling dev accepts. For a real cluster, use the repository's URL.")
	}
	if root == "" {
		app.Notes = append(app.Notes, "Starling builds commits: run git init and commit the code first.")
	}
	name := cmp.Or(f.name, scaffold.Name(filepath.Base(absolute)))
	if app.NeedsOneMachine() {
		app.PlaceOn(firstMachine(cmd))
	}
	text := app.File(name, source, subdirectory)
	apps, err := appfile.Parse(path, text)
	if err != nil {
		return exit.BadInput(err)
	}
	dropped := droppedSettings(path, &apps[0])
	if err := os.WriteFile(path, text, 0o644); err != nil {
		return err
	}
	for _, remark := range app.Remarks {
		fmt.Fprintln(cmd.ErrOrStderr(), "Note:", remark)
	}
	var b strings.Builder
	fmt.Fprintf(&b, "Wrote %s (%s).\n", path, app.Kind)
	for _, note := range append(app.AllNotes(), dropped...) {
		fmt.Fprintf(&b, "  - %s\n", note)
	}
	if strings.HasPrefix(source, "https://") && console.WritesToTerminal(cmd.OutOrStdout()) {
		b.WriteString("  - If the repository is private, " + applycmd.GitCredentialsAdvice + " once.\n")
	}
	_, err = fmt.Fprintf(cmd.OutOrStdout(), "%s\nTo deploy it:\n\n  starling app apply %s\n  starling deploy %s\n  starling app endpoints %s\n", b.String(), path, name, name)
	return err
}

func (f *initFlags) detect(root fs.FS, dir string) (*scaffold.App, error) {
	switch {
	case f.dockerfile == "":
		return scaffold.Detect(root, dir)
	case f.dockerfile == findDockerfile:
		return scaffold.FromDockerfile(root, dir, "")
	case filepath.IsAbs(f.dockerfile):
		return nil, exit.BadInput(errors.New("--dockerfile needs a relative path"))
	}
	return scaffold.FromDockerfile(root, dir, filepath.ToSlash(f.dockerfile))
}

// firstMachine returns a working machine of the user's cluster, or empty strings if none answers soon.
func firstMachine(cmd *cobra.Command) (region, name string) {
	ctx, cancel := context.WithTimeout(cmd.Context(), 2*time.Second)
	defer cancel()
	a := command.Flags{Config: command.EnvOf(ctx).ClientConfig()}
	a.WithFailover(cmd, command.EnvOf(ctx))
	c, err := a.Client(command.EnvOf(ctx))
	if err != nil {
		return "", ""
	}
	nodes, _ := c.FindNodes(ctx, starling.NodeFilter{Role: starling.RoleMachine, State: "alive", Limit: 100}) // init also works without a cluster
	for _, n := range nodes {
		if n.Fault == "" && n.Standing != starling.StandingDraining {
			return n.Region, n.Name
		}
	}
	return "", ""
}

// droppedSettings returns a note that names the settings of an existing file that next lacks or changes.
func droppedSettings(path string, next *starling.App) []string {
	text, _ := fileio.Read(nil, path) // without a valid file, there is nothing to compare
	apps, err := appfile.Parse(path, text)
	if err != nil || len(apps) == 0 {
		return nil
	}
	var fields []string
	for _, c := range starling.DiffSpecs(&apps[0], next) {
		if c.Old != "" {
			fields = append(fields, c.Field)
		}
	}
	if len(fields) == 0 {
		return nil
	}
	return []string{"The earlier file had other values for " + strings.Join(fields, ", ") + ". If those were your own edits, restore them before you apply this one; starling app show has the applied values."}
}

// withoutCredentials keeps a token in a remote's URL out of a file that will be committed.
func withoutCredentials(remote string) string {
	if u, err := url.Parse(remote); err == nil && strings.HasPrefix(u.Scheme, "http") {
		u.User = nil
		return u.String()
	}
	return remote
}
