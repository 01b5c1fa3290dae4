package cli

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// suggestionError is the error of a command whose app does not exist, with the name of a similar one.
type suggestionError struct {
	error
	app string
}

func (e suggestionError) Unwrap() error { return e.error }

// unknownNameError asks for a suggestion. It is no starling.ErrNotFound, for which whichEnvironment changes the exit code.
type unknownNameError struct{ error }

// suggestApp adds a similar app to err if the command line names an unknown one. It is advice, so a failed lookup leaves err as it is.
func suggestApp(cmd *cobra.Command, c *client.Client, args []string, err error) error {
	if _, unknown := errors.AsType[unknownNameError](err); !unknown && !errors.Is(err, starling.ErrNotFound) {
		return err
	}
	name := ""
	if i := appArgument(cmd); i >= 0 && i < len(args) {
		name = args[i]
	} else if flag := cmd.Flag("app"); flag != nil {
		name = flag.Value.String()
	}
	if name == "" || deploymentRE.MatchString(name) || !strings.Contains(err.Error(), name) {
		return err
	}
	ctx, cancel := context.WithTimeout(cmd.Context(), adviceTimeout)
	defer cancel()
	names, listErr := appNames(ctx, c, "")
	if listErr != nil || slices.Contains(names, name) {
		return err
	}
	if like := starling.Closest(name, names); like != "" {
		return suggestionError{err, like}
	}
	return err
}
