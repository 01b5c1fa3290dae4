package applycmd

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/cmd/cli/command"
	"github.com/starlingdeploy/starling/cmd/cli/console"
	"github.com/starlingdeploy/starling/cmd/cli/exit"
	"github.com/starlingdeploy/starling/cmd/cli/follow"
	"github.com/starlingdeploy/starling/cmd/cli/view"
	"github.com/starlingdeploy/starling/cmd/cli/workdir"
	"github.com/starlingdeploy/starling/cmd/cmdline"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// LocalSettingsHelp is for the help of a command that uses LocalSettings.
const LocalSettingsHelp = "If the app file in this directory, or at the root of its repository, differs from the applied app, the command shows the difference " +
	"and asks whether to apply it. Without a terminal it then fails, unless --apply or --no-apply answers."

// answerWithin keeps a script that has a terminal, as under `ssh -t`, from waiting forever.
const answerWithin = 5 * time.Minute

// LocalSettings holds the flags --apply and --no-apply. It keeps a deployment from accidentally using settings that
// differ from the local app file.
type LocalSettings struct{ apply, noApply bool }

// AddFlags adds --apply and --no-apply to c.
func (s *LocalSettings) AddFlags(c *cobra.Command) {
	c.Flags().BoolVar(&s.apply, "apply", false, "first apply the app from "+workdir.AppFileName+", if that has changed")
	c.Flags().BoolVar(&s.noApply, "no-apply", false, "use the applied settings, even if "+workdir.AppFileName+" differs")
}

// appFile is a parsed app file, with the one app that the command is about.
type appFile struct {
	path string
	text []byte
	apps []starling.App
	app  starling.App
}

// findAppFile returns nil if neither this directory nor the root of its repository has a file with the app.
func findAppFile(ctx context.Context, name string) (*appFile, error) {
	for _, path := range slices.Compact([]string{workdir.AppFileName, filepath.Join(workdir.GitOutput(ctx, ".", "rev-parse", "--show-cdup"), workdir.AppFileName)}) {
		text, apps, err := workdir.ReadAppFile(ctx, path)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
		if i := slices.IndexFunc(apps, func(a starling.App) bool { return a.Name == name }); i >= 0 {
			return &appFile{path, text, apps, apps[i]}, nil
		}
	}
	return nil, nil
}

// Settle returns nil once the app has the settings that the user wants to deploy with.
func (s *LocalSettings) Settle(cmd *cobra.Command, c *client.Client, a *command.Flags, name string) error {
	switch {
	case s.apply && s.noApply:
		return exit.BadInput(errors.New("--apply and --no-apply cannot be used together"))
	case s.noApply:
		return nil
	}
	file, err := findAppFile(cmd.Context(), name)
	switch {
	case err != nil:
		return starling.Advise(exit.BadInput(err), "correct the file, or pass --no-apply to use the applied settings")
	case file == nil && s.apply:
		return exit.BadInput(fmt.Errorf("--apply: neither this directory nor the root of its repository has a %s with app %s", workdir.AppFileName, name))
	case file == nil:
		return nil
	}
	var changes []starling.FieldChange
	revision, err := follow.Submit(cmd, a, func(ctx context.Context) (revision *uint64, err error) {
		revision, changes, err = readRevision(ctx, c, &file.app)
		return revision, err
	})
	switch {
	case cmd.Context().Err() != nil:
		return errNothingSubmitted
	case errors.Is(err, starling.ErrForbidden) && !s.apply:
		return starling.Advise(fmt.Errorf("compare %s with the applied app: %w", file.path, err), "pass --no-apply to use the applied settings")
	case err != nil:
		return err
	case *revision != 0 && len(changes) == 0:
		return nil
	}
	if apply, err := s.decide(cmd, file, *revision == 0, changes); !apply {
		return err
	}
	return file.apply(cmd, c, revision, changes)
}

var errNothingSubmitted = exit.With(exit.Interrupted, "interrupted: nothing was submitted")

// decide shows the difference, and reports whether to apply it.
func (s *LocalSettings) decide(cmd *cobra.Command, file *appFile, creates bool, changes []starling.FieldChange) (bool, error) {
	w, name := cmd.ErrOrStderr(), file.app.Name
	question := fmt.Sprintf("app %s does not exist yet; create it from %s? [y/N] ", name, file.path)
	if !creates {
		question = "apply it before deploying? [y: apply, n: deploy without it, Enter: cancel] "
		if err := console.Write(w, fmt.Sprintf("%s differs from the applied app %s:\n%s", file.path, name, console.StyleOf(w).Changes(changes))); err != nil {
			return false, err
		}
	}
	answer := ""
	if !s.apply && !console.FlagIsTrue(cmd, "json") && console.TerminalOf(cmd.InOrStdin()) != nil && console.WritesToTerminal(w) {
		if answer = askWithin(cmd, question); cmd.Context().Err() != nil {
			return false, errNothingSubmitted
		}
	}
	switch {
	case s.apply, answer == "y", answer == "yes":
		return true, nil
	case creates, answer == "n", answer == "no": // the submission reports an app that does not exist
		return false, nil
	}
	return false, starling.Advise(exit.BadInput(errors.New("nothing was submitted: "+file.path+" has changes that are not applied")),
		"pass --apply to apply them first, or --no-apply to deploy with the applied settings")
}

// askWithin returns the answer in lower case, or "" if there is none in time.
func askWithin(cmd *cobra.Command, question string) string {
	cmd.PrintErr(question)
	answer := make(chan string, 1)
	go func() {
		line, _ := bufio.NewReader(io.LimitReader(cmdline.Stdin(cmd), 80)).ReadString('\n') // an error is no answer
		answer <- strings.ToLower(strings.TrimSpace(line))
	}()
	select {
	case line := <-answer:
		return line
	case <-time.After(answerWithin):
		cmd.PrintErrln()
		return ""
	}
}

// apply is `app apply` for the file's one app. It prints to standard error, because standard output is the deployment's.
func (f *appFile) apply(cmd *cobra.Command, c *client.Client, revision *uint64, changes []starling.FieldChange) error {
	if err := checkNoOrphanedApps(cmd.Context(), c, f.path, f.apps, workdir.BlockOf(&f.app)); err != nil {
		return err
	}
	applied, err := c.ApplyApp(cmd.Context(), f.app, revision)
	if err != nil {
		return fmt.Errorf("app %s: %w", f.app.Name, explainMissingCredentials(&f.app, err))
	}
	return errors.Join(PrintApplied(cmd.ErrOrStderr(), &command.Flags{}, applied, nil), warnOfApplied(cmd, c, f.app, applied, changes), printZeroWarnings(cmd, f.path, f.text))
}

// UnappliedChanges is the warning of commands that deploy nothing. A file or server that cannot be read gives none.
func UnappliedChanges(ctx context.Context, c *client.Client, name string) []string {
	file, _ := findAppFile(ctx, name)
	if file == nil {
		return nil
	}
	_, changes, _ := readRevision(ctx, c, &file.app)
	if len(changes) == 0 {
		return nil
	}
	return []string{fmt.Sprintf("%s differs from the applied app in %s%s; this deployment uses the applied settings. To change them, run: starling app apply %s",
		file.path, changes[0].Field, view.AndMore(len(changes)-1), file.path)}
}
