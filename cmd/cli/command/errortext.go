package command

import (
	"errors"
	"strings"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/cmd/cli/view"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// ErrorText is an error for people: what is wrong, and on a line of its own what to do about it.
func ErrorText(style view.Style, err error) string {
	text, hint := strings.Replace(err.Error(), ": unavailable\n", ": unavailable: ", 1), "" // client joins it with its cause
	var problem *client.Error
	var field *starling.FieldError
	var advised *starling.Advised
	switch {
	case errors.As(err, &advised):
		hint = advised.Hint
	case errors.As(err, &problem):
		hint = problem.Hint
		text = strings.Replace(text, " ("+hint+")", "", 1) // for logs, client has it on one line
	case errors.As(err, &field):
		if hint = field.Hint; hint == "" {
			hint = starling.HintOf(field.Field)
		}
	}
	if like, ok := errors.AsType[suggestionError](err); ok {
		hint = strings.TrimSpace("did you mean " + like.app + "? " + hint)
	}
	return style.Error(text, hint)
}
