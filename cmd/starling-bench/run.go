package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/bench/rig/lab"
	"github.com/starlingdeploy/starling/bench/trial"
)

// output says where a measurement's result goes.
type output struct {
	json       bool
	out, html  string
	missedCode uint8
}

func (o *output) flags(cmd *cobra.Command) {
	f := cmd.Flags()
	f.BoolVar(&o.json, "json", false, "print one JSON object, on one line")
	f.StringVar(&o.out, "out", "", "write a result `file`, which can be compared and drawn")
	f.StringVar(&o.html, "html", "", "write a report to this `file`")
}

func (o *output) missedFlag(cmd *cobra.Command) {
	cmd.Flags().Uint8Var(&o.missedCode, missedCodeFlag, 0, "exit `code` if the results are correct but a target is missed; without it, 1 for soak and 0 for cell and load")
}

// summary is where the figures are printed: not into a file that goes to standard output.
func (o *output) summary(cmd *cobra.Command) io.Writer {
	if o.out == "-" || o.html == "-" {
		return cmd.ErrOrStderr()
	}
	return cmd.OutOrStdout()
}

// newScenario is the command of a scenario: one run, with its parameters as flags.
func newScenario(s *trial.Scenario, m *meter) *cobra.Command {
	var o output
	cmd := &cobra.Command{
		Use: s.Name, Short: s.Purpose, Long: s.Purpose + ".\n" + s.About, Args: exactly(0), GroupID: "scenarios",
		RunE: func(cmd *cobra.Command, _ []string) error {
			file, failed := measure(cmd.Context(), trial.Once(s), m)
			if file == nil || failed != nil && !s.Verifies {
				return failed
			}
			if failed != nil {
				if file.Status == trial.StatusWrong {
					failed = errors.Join(failed, printJSON(o.summary(cmd), map[string]any{"status": file.Status, "error": file.Stopped}, o.json))
				}
				return o.conclude(cmd, m, file, failed)
			}
			one := file.Runs[0].Repeats[0]
			err := m.notes(one.Notes)
			if one.Verdict != "" && !o.json {
				err = errors.Join(err, trial.WriteSummary(o.summary(cmd), file))
			} else {
				err = errors.Join(err, printJSON(o.summary(cmd), withStatus(one.Result, one.Status), o.json))
			}
			return o.conclude(cmd, m, file, errors.Join(err, o.write(file)))
		},
	}
	cmd.Flags().SortFlags = false
	cmd.Flags().AddFlagSet(s.Params)
	o.flags(cmd)
	if s.Verifies {
		o.missedFlag(cmd)
	}
	return cmd
}

// planExample shows what a scenario file may say.
const planExample = `  repeat     = 6      # of each scenario, at most 100; a scenario may say otherwise
  warmup     = 1      # repeats before those, thrown away
  interleave = true   # take the repeats in turns, each turn in another order
  seed       = 7      # of those orders

  scenario "swarm" "8 machines" {
    machines = 8
    bytes    = "20MB"
    rate     = 200
  }
`

// newRun measures what a file says.
func newRun(scenarios trial.Registry, m *meter) *cobra.Command {
	var o output
	cmd := &cobra.Command{
		Use: "run FILE.hcl", Short: "Measure what a scenario file says, with repeats", Args: exactly(1), GroupID: "results", PreRunE: fromStdin,
		Long: `Measures the scenarios of a file, each as often as it says, and prints medians with intervals.
--out keeps every figure of every repeat. If it is stopped, what was measured until then is kept.

A file names scenarios, with a label where one comes more than once, and sets their parameters:

` + planExample + `
Lists are written [1, 16], times "10s", sizes "20MB" or "1GiB". The seed of a scenario is raised by one with
each repeat, alike for all labels. Interleaved, whatever else the computer does befalls all labels alike.
An interval of 95 % takes six repeats. Files to begin with: bench/scenarios.`,
		RunE: func(cmd *cobra.Command, args []string) error {
			plan, err := trial.ReadPlan(args[0], scenarios)
			if err != nil {
				return err
			}
			file, failed := measure(cmd.Context(), plan, m)
			if file == nil {
				return failed
			}
			if o.json {
				err = printJSON(o.summary(cmd), file, true)
			} else {
				err = trial.WriteSummary(o.summary(cmd), file)
			}
			return o.conclude(cmd, m, file, errors.Join(failed, err, o.write(file), m.notes(misses(file))))
		},
	}
	o.flags(cmd)
	o.missedFlag(cmd)
	return cmd
}

// measure measures a plan, in namespaces of its own where that is needed.
func measure(ctx context.Context, plan *trial.Plan, m *meter) (*trial.File, error) {
	if err := plan.Check(); err != nil { // before the program runs again
		return nil, err
	}
	if need := plan.Hosts(); need == trial.HostsNeeded || need == trial.HostsIfPossible && lab.Possible() == nil {
		if err := lab.Isolate(); err != nil {
			return nil, err
		}
	}
	return plan.Measure(ctx, trial.File{Command: commandLine(os.Args), Version: version}, m.watch())
}

// broken says which measurements broke a promise.
func broken(f *trial.File) error {
	var errs []error
	for _, run := range f.Runs {
		for _, r := range run.Repeats {
			if r.Broken != "" {
				errs = append(errs, fmt.Errorf("%s: %s", run.Title(), r.Broken))
			}
		}
	}
	return errors.Join(errs...)
}

func (o *output) write(f *trial.File) error {
	var errs []error
	if o.out != "" {
		errs = append(errs, writeFile(o.out, func(w *os.File) error { return f.Write(w) }))
	}
	if o.html != "" {
		errs = append(errs, writeFile(o.html, func(w *os.File) error { return trial.WriteReport(w, f) }))
	}
	return errors.Join(errs...)
}

func printJSON(w io.Writer, v any, oneLine bool) error {
	enc := json.NewEncoder(w)
	if !oneLine {
		enc.SetIndent("", "  ")
	}
	return enc.Encode(v)
}
