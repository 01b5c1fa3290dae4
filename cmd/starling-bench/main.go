// Command starling-bench measures Starling by scenario, see packages bench and bench/trial.
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/bench"
	"github.com/starlingdeploy/starling/bench/chaos"
	"github.com/starlingdeploy/starling/bench/fullcell"
	"github.com/starlingdeploy/starling/bench/load"
	"github.com/starlingdeploy/starling/bench/load/testapp"
	"github.com/starlingdeploy/starling/bench/rig"
	"github.com/starlingdeploy/starling/bench/rig/faults"
	"github.com/starlingdeploy/starling/bench/serve"
	"github.com/starlingdeploy/starling/bench/soak"
	"github.com/starlingdeploy/starling/bench/trial"
	updatebench "github.com/starlingdeploy/starling/bench/update"
	"github.com/starlingdeploy/starling/cmd/cmdline"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// version is set by the linker.
var version = "dev"

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	meter := newMeter(os.Stderr)
	err := cmdline.Execute(ctx, newRoot(meter), os.Args[1:])
	meter.close()
	if err != nil {
		fmt.Fprintln(os.Stderr, "starling-bench: "+err.Error())
		if advised, ok := errors.AsType[*starling.Advised](err); ok {
			fmt.Fprintln(os.Stderr, "hint: "+advised.Hint)
		}
		os.Exit(exitCode(err))
	}
}

func isUsage(err error) bool { return starling.IsInvalid(err) || errors.As(err, &cmdline.UsageError{}) }

func newRoot(m *meter) *cobra.Command {
	root := &cobra.Command{
		Use: "starling-bench", Short: "Measures Starling", Version: version,
		SilenceUsage: true, SilenceErrors: true,
		Long: `Measures Starling by scenario: one run of one scenario with its flags, or a file of
scenarios with repeats. Results can be kept, compared and drawn.`,
	}
	root.SetFlagErrorFunc(func(_ *cobra.Command, err error) error { return starling.Invalidf("usage", "%s", err) })
	scenarios := registry(m)
	root.AddGroup(&cobra.Group{ID: "scenarios", Title: "Scenarios:"}, &cobra.Group{ID: "results", Title: "Files and results:"})
	for _, s := range scenarios.All() {
		root.AddCommand(newScenario(s, m))
	}
	root.AddCommand(newList(scenarios), newRun(scenarios, m), newCompare(), newReport(), newExecTrapped(), newAnswer(), newCellChild(), newLoadApp())
	return root
}

// registry lists all scenarios, with this computer's places.
func registry(m *meter) trial.Registry {
	self, err := os.Executable()
	if err != nil {
		self = os.Args[0]
	}
	env := rig.Env{Bin: besideMe("starling"), Self: self, Temp: os.TempDir(), Memory: memoryDir()}
	return append(bench.Scenarios(env), func() *trial.Scenario {
		return chaos.Scenario(chaos.Env{Bin: env.Bin, Self: self, Temp: env.Temp, Log: m.log()})
	}, func() *trial.Scenario { return soak.Scenario(env.Bin, env.Temp) }, func() *trial.Scenario { return updatebench.Scenario(env.Bin, env.Temp) },
		func() *trial.Scenario { return fullcell.Scenario(self, env.Temp) },
		func() *trial.Scenario { return load.Scenario(env.Bin, env.Temp, m.log()) })
}

func newCellChild() *cobra.Command {
	return &cobra.Command{Use: fullcell.ChildCommand, Hidden: true, Args: exactly(1), RunE: func(_ *cobra.Command, args []string) error { return fullcell.Child(args[0]) }}
}

// newLoadApp is the program that "load --serving" deploys.
func newLoadApp() *cobra.Command {
	return &cobra.Command{Use: testapp.Command, Hidden: true, Args: exactly(1), RunE: func(cmd *cobra.Command, args []string) error { return testapp.Run(cmd.Context(), args[0]) }}
}

// newExecTrapped starts a process of a chaos run.
func newExecTrapped() *cobra.Command {
	return &cobra.Command{
		Use: chaos.ExecCommand + " SOCKET NAME COMMAND…", Hidden: true, DisableFlagParsing: true, Args: cobra.MinimumNArgs(3),
		RunE: func(_ *cobra.Command, args []string) error { return faults.ExecTrapped(args[0], args[1], args[2:]) },
	}
}

// newAnswer is the program that the scenario "serve" serves.
func newAnswer() *cobra.Command {
	return &cobra.Command{Use: serve.AnswerCommand, Hidden: true, Args: exactly(0), RunE: func(*cobra.Command, []string) error { return serve.Answer() }}
}

// exactly refuses another number of arguments, as wrong usage.
func exactly(n int) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if len(args) != n {
			return starling.Invalidf("usage", "%s: got %d arguments", cmd.UseLine(), len(args))
		}
		return nil
	}
}

// commandLine is this program's as a shell takes it, without the value of --token.
func commandLine(args []string) string {
	words := []string{filepath.Base(args[0])}
	for i, w := range args[1:] {
		if args[i] == "--token" {
			w = "REDACTED"
		} else if strings.HasPrefix(w, "--token=") {
			w = "--token=REDACTED"
		}
		words = append(words, quoted(w))
	}
	return strings.Join(words, " ")
}

// quoted writes a word as a shell takes it.
func quoted(w string) string {
	if w == "" || strings.ContainsAny(w, " \t\n;&|*?$<>(){}[]'\"\\`~#!") {
		return "'" + strings.ReplaceAll(w, "'", `'\''`) + "'"
	}
	return w
}

// besideMe returns the path of a program in this one's folder.
func besideMe(name string) string {
	me, err := os.Executable()
	if err != nil {
		return name
	}
	return filepath.Join(filepath.Dir(me), name)
}

// memoryDir returns a folder in memory where there is one, so that no disk is measured.
func memoryDir() string {
	const shm = "/dev/shm"
	if info, err := os.Stat(shm); err == nil && info.IsDir() {
		return shm
	}
	return os.TempDir()
}

// maxStdinBytes bounds a file that comes by standard input.
const maxStdinBytes = 256 << 20

// fromStdin puts the name of a copy of standard input for each - and -#LABEL. The copy becomes standard input, because
// the program may run itself again, see lab.Isolate.
func fromStdin(cmd *cobra.Command, names []string) error {
	var kept *os.File
	for i, name := range names {
		if name != "-" && !strings.HasPrefix(name, "-#") {
			continue
		}
		if kept == nil {
			var err error
			if kept, err = os.CreateTemp("", "starling-bench-"); err != nil {
				return err
			}
			_, errCopy := io.Copy(kept, http.MaxBytesReader(nil, io.NopCloser(cmdline.Stdin(cmd)), maxStdinBytes))
			_, errSeek := kept.Seek(0, io.SeekStart)
			if err := errors.Join(errCopy, errSeek, os.Remove(kept.Name())); err != nil {
				return fmt.Errorf("standard input: %w", errors.Join(err, kept.Close()))
			}
			os.Stdin = kept
		}
		names[i] = fmt.Sprintf("/dev/fd/%d%s", kept.Fd(), name[1:])
	}
	return nil
}

// writeFile writes a file by way of f; - is standard output.
func writeFile(name string, f func(*os.File) error) error {
	if name == "-" {
		return f(os.Stdout)
	}
	out, err := os.Create(name)
	if err != nil {
		return err
	}
	return errors.Join(f(out), out.Close())
}
