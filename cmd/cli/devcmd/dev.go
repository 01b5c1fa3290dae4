//go:build linux

package devcmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/cmd/cli/command"
	"github.com/starlingdeploy/starling/cmd/cli/console"
	"github.com/starlingdeploy/starling/cmd/cli/exit"
	"github.com/starlingdeploy/starling/internal/devcluster"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// Dev returns `starling dev`.
func Dev() *cobra.Command {
	size := devcluster.Size{AppPorts: true}
	var dir, example string
	var once, empty bool
	c := &cobra.Command{
		Use:   "dev",
		Short: "Run a local cluster with regions, servers, caches, workers and machines",
		Long: "Each part is a real `starling agent` process with its own data directory and log, so that one\n" +
			"can be ended with kill -9 and watched. It makes an example app, and prints the commands that deploy it,\n" +
			"change it and roll it back. With --once, runs a scripted tour and exits.",
		Args: command.ExactArgs(0),
		RunE: func(cmd *cobra.Command, _ []string) (err error) {
			if err := size.Check(); err != nil {
				return err
			}
			bin, err := os.Executable()
			if err != nil {
				return err
			}
			size.UsualAddr = !once
			if _, err := exec.LookPath("git"); err != nil && size.Workers > 0 {
				if once || cmd.Flags().Changed("workers") {
					return starling.Advise(fmt.Errorf("workers need git: %w", err), "install it, or omit --once and --workers")
				}
				size.Workers = 0
				fmt.Fprintln(cmd.ErrOrStderr(), "git is not installed, so there are no workers: directories can be deployed, but commits cannot")
			}
			root, remove, err := devDir(dir, once)
			if err != nil {
				return err
			}
			w, err := devcluster.New(bin, root, size)
			if err != nil {
				return err
			}
			defer func() {
				err = errors.Join(err, w.Close())
				if err == nil && remove {
					err = os.RemoveAll(root)
				}
			}()
			if err := w.Start(); err != nil {
				return err
			}
			out := cmd.OutOrStdout()
			if once && !cmd.Flags().Changed("example") && !holdsFiles(example) {
				example = filepath.Join(root, "hello")
				if err := writeTourExample(example, bin); err != nil {
					return err
				}
			}
			if once {
				return runTour(cmd.Context(), out, w, example)
			}
			fmt.Fprintf(cmd.ErrOrStderr(), "starting %d processes in %s\n", len(w.Procs), root)
			var first *devExample
			if !empty && size.Machines > 0 && size.Caches > 0 {
				first = &devExample{dir: filepath.Join(root, exampleName), program: bin, built: size.Workers > 0}
			}
			if err := introduceWorld(cmd.Context(), out, w, first); err != nil && cmd.Context().Err() == nil {
				return err
			}
			watchWorld(cmd.Context(), out, w, bin)
			return nil
		},
	}
	f := c.Flags()
	f.IntVar(&size.Regions, "regions", 2, "regions")
	f.IntVar(&size.Servers, "servers", 3, "servers in each region: 1, 3 or 5")
	f.IntVar(&size.Caches, "caches", 1, "caches in each region")
	f.IntVar(&size.Workers, "workers", 1, "build workers in each region")
	f.IntVar(&size.Machines, "machines", 6, "number of machines, spread over the regions")
	f.BoolVar(&once, "once", false, "run the tour and exit")
	f.BoolVar(&empty, "empty", false, "do not create the example app")
	f.StringVar(&dir, "dir", "", "directory of the cluster (default: .starling/dev, then dev-2 and so on; a temporary directory with --once)")
	f.StringVar(&example, "example", "examples/hello", "the app that the tour deploys; a built-in one if the default does not exist")
	c.AddCommand(devServeCommand())
	return c
}

// devDir returns an empty folder for a new world, and whether to remove it afterwards.
func devDir(dir string, once bool) (root string, remove bool, err error) {
	if dir == "" && once {
		root, err = os.MkdirTemp("", "starling-dev-")
		return root, true, err
	}
	if dir == "" {
		dir = filepath.Join(".starling", "dev")
		for n := 2; holdsFiles(dir); n++ { // an earlier world may hold somebody's work
			dir = filepath.Join(".starling", fmt.Sprintf("dev-%d", n))
		}
	}
	if root, err = filepath.Abs(dir); err != nil {
		return "", false, err
	}
	if holdsFiles(root) {
		return "", false, exit.With(exit.Usage, root+" contains an earlier local cluster: remove it, or specify another directory with --dir")
	}
	if err = os.MkdirAll(root, 0o755); err == nil { // it may lie in a repository, and it has keys
		err = os.WriteFile(filepath.Join(root, ".gitignore"), []byte("*\n"), 0o644)
	}
	if err != nil {
		return "", false, starling.Advise(err, "run it in a directory that you own, or specify one with --dir")
	}
	return root, false, nil
}

func holdsFiles(dir string) bool {
	entries, err := os.ReadDir(dir)
	return err == nil && len(entries) > 0
}

// introduceWorld waits for the world to be ready, applies the example if there is one, and says what is where.
func introduceWorld(ctx context.Context, out io.Writer, w *devcluster.World, example *devExample) error {
	apis, err := w.Ready(ctx)
	if err != nil {
		return err
	}
	server := w.WithRole(starling.RoleServer)[0]
	addr, next := "http://"+server.HTTP, "starling app apply FILE; starling deploy APP; starling node status\n"
	if example != nil {
		if err := example.create(ctx, apis[server.Region]); err != nil {
			return starling.Advise(fmt.Errorf("the example app: %w", err), "--empty starts without it")
		}
		next = example.guide(console.StyleOf(out), addr)
	}
	if err := console.PrintTable(out, "PROCESS\tREGION\tPID\tHTTP\tLOG", func(row func(...any)) {
		for _, p := range w.Procs {
			http := ""
			if p.Role == starling.RoleServer {
				http = "http://" + p.HTTP
			}
			row(p.Name, p.Region, p.PID(), http, p.Log)
		}
	}); err != nil {
		return err
	}
	// STARLING_ADDR also where that is the default: scripts wait for it.
	_, err = fmt.Fprintf(out, "\nweb page: %s/ui\nexport STARLING_ADDR=%s\n\n%sPress Ctrl-C to stop the cluster.\n", addr, addr, next)
	return err
}

// watchWorld reports processes that end, until ctx does.
func watchWorld(ctx context.Context, out io.Writer, w *devcluster.World, program string) {
	ended := make(chan *devcluster.Proc)
	for _, p := range w.Procs {
		go func() {
			<-p.Exited()
			select {
			case ended <- p:
			case <-ctx.Done():
			}
		}()
	}
	for {
		select {
		case <-ctx.Done():
			return
		case p := <-ended:
			fmt.Fprintf(out, "%s has exited. Start it again with: (cd %s && %s agent --config=%s)\n", p.Name, filepath.Dir(p.Config), console.ShellWord(program), p.Config)
		}
	}
}
