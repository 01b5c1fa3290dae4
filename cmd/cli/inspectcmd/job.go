package inspectcmd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/cmd/cli/command"
	"github.com/starlingdeploy/starling/cmd/cli/console"
	"github.com/starlingdeploy/starling/cmd/cli/exit"
	"github.com/starlingdeploy/starling/cmd/cli/follow"
	"github.com/starlingdeploy/starling/cmd/cli/view"
	"github.com/starlingdeploy/starling/internal/base/retry"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// Job returns `starling job`.
func Job() *cobra.Command {
	return command.Group("job", "Show and start an app's scheduled jobs",
		command.API("list [APP]", "List the scheduled jobs of an app's release, with their last and next runs", command.ExactArgs(1), listJobs),
		command.API("runs [APP] JOB", "List a job's runs, the newest first", command.ExactArgs(2), listJobRuns),
		jobLogsCommand(), jobRunCommand())
}

func listJobs(cmd *cobra.Command, c *client.Client, a *command.Flags, args []string) error {
	all, err := c.ScheduledJobs(cmd.Context(), args[0])
	if err != nil {
		return err
	}
	return showJobs(cmd, a, all)
}

func showJobs(cmd *cobra.Command, a *command.Flags, all []starling.JobStatus) error {
	return a.Show(cmd, all, "JOB\tSCHEDULE\tNEXT\tLAST RUN\tRESULT", func(row func(...any)) {
		for _, job := range all {
			row(view.JobRow(&job)...)
		}
	})
}

// showJobsOf adds an app's jobs to its status. It is silent if the app has none, or its home does not answer in time.
func showJobsOf(cmd *cobra.Command, c *client.Client, s *starling.AppStatus) error {
	if s.Release == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(cmd.Context(), command.AdviceTimeout)
	defer cancel()
	all, _ := c.ScheduledJobs(ctx, s.Name)
	if len(all) == 0 {
		return nil
	}
	return errors.Join(console.Show(cmd, "\n"), showJobs(cmd, &command.Flags{}, all), console.PrintWarnings(console.Notes(cmd), view.JobWarnings(all)))
}

func listJobRuns(cmd *cobra.Command, c *client.Client, a *command.Flags, args []string) error {
	all, err := c.JobRuns(cmd.Context(), args[0], args[1])
	if err != nil {
		return err
	}
	return a.Show(cmd, all, "RUN\tSTATE\tMACHINE\tTOOK\tREASON", func(row func(...any)) {
		for _, run := range all {
			row(view.JobRunRow(&run)...)
		}
	})
}

func jobLogsCommand() *cobra.Command {
	var id string
	c := command.API("logs [APP] JOB", "Print the output of a job's last run", command.ExactArgs(2),
		func(cmd *cobra.Command, c *client.Client, a *command.Flags, args []string) error {
			if id == "" {
				all, err := c.JobRuns(cmd.Context(), args[0], args[1])
				if err != nil {
					return err
				}
				i := slices.IndexFunc(all, func(r starling.JobRun) bool { return r.State != starling.JobMissed })
				if i < 0 {
					return fmt.Errorf("job %s has not run yet", args[1])
				}
				id = all[i].ID
				cmd.PrintErrf("run %s: %s\n", id, all[i].State)
			}
			return printJobOutput(cmd, c, a, args[0], args[1], id)
		})
	c.Flags().StringVar(&id, "run", "", "the `ID` of another run, from starling job runs")
	return c
}

func printJobOutput(cmd *cobra.Command, c *client.Client, a *command.Flags, app, job, id string) error {
	out, err := c.JobOutput(cmd.Context(), app, job, id)
	switch {
	case err != nil:
		return err
	case a.JSON:
		return console.PrintJSON(cmd.OutOrStdout(), out)
	case out.Partial:
		cmd.PrintErrf("the beginning is missing; `starling logs %s --process %s` may have it\n", app, job)
	}
	return console.Show(cmd, console.ForWriter(cmd.OutOrStdout(), out.Text))
}

func jobRunCommand() *cobra.Command {
	var detach bool
	c := command.API("run [APP] JOB", "Start a job now, and wait for its result", command.ExactArgs(2),
		func(cmd *cobra.Command, c *client.Client, a *command.Flags, args []string) error {
			run, err := c.StartJob(cmd.Context(), args[0], args[1])
			if err != nil {
				return err
			}
			cmd.PrintErrf("run %s started on %s/%s\n", run.ID, run.Region, run.Machine)
			if !detach {
				if run, err = awaitJobRun(cmd.Context(), c, run); cmd.Context().Err() != nil {
					return exit.With(exit.Interrupted, fmt.Sprintf("interrupted; the run goes on: starling job runs %s %s", args[0], args[1]))
				} else if err != nil {
					return err
				}
			}
			if a.JSON {
				err = console.PrintJSON(cmd.OutOrStdout(), run)
			} else if run.State == starling.JobSucceeded || run.State == starling.JobFailed {
				err = printJobOutput(cmd, c, a, run.App, run.Job, run.ID)
			}
			if run.State.Bad() {
				return errors.Join(errors.New(view.OneLine(run.Problem())), err)
			}
			return err
		})
	c.Flags().BoolVar(&detach, "detach", false, "return without waiting for the result")
	return c
}

// awaitJobRun returns a run's record once it is no longer running. It waits through changes of leader.
func awaitJobRun(ctx context.Context, c *client.Client, run *starling.JobRun) (*starling.JobRun, error) {
	for answered, pause := time.Now(), (retry.Backoff{Min: command.PollEvery, Max: time.Second}); pause.Wait(ctx) == nil; {
		all, err := c.JobRuns(ctx, run.App, run.Job)
		i := slices.IndexFunc(all, func(r starling.JobRun) bool { return r.ID == run.ID })
		switch {
		case errors.Is(err, starling.ErrUnavailable) && time.Since(answered) < follow.SubmitTimeout:
			continue
		case err != nil:
			return nil, err
		case i < 0:
			return nil, fmt.Errorf("run %s is no longer on record: the app has another home, or was restored", run.ID)
		case all[i].State != starling.JobRunning:
			return &all[i], nil
		}
		answered = time.Now()
	}
	return nil, ctx.Err()
}
