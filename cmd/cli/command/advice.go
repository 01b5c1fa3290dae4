package command

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/cmd/cli/console"
	"github.com/starlingdeploy/starling/cmd/cli/workdir"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// explain adds a hint to err if no server could be reached.
func (a *Flags) explain(ctx context.Context, err error) error {
	_, advised := errors.AsType[*starling.Advised](err)
	if hint := a.UnreachedHint(EnvOf(ctx), err); hint != "" && !advised && ctx.Err() == nil {
		return starling.Advise(err, "%s", hint)
	}
	return err
}

// UnreachedHint names the setting to look at when no server was reached; empty for other errors.
func (a *Flags) UnreachedHint(env Env, err error) string {
	if _, ok := errors.AsType[*url.Error](err); !ok || !errors.Is(err, starling.ErrUnavailable) {
		return ""
	}
	setting := "--addr"
	if a.Config.Addr == env.ClientConfig().Addr {
		setting = "STARLING_ADDR"
	}
	switch _, untrusted := errors.AsType[*tls.CertificateVerificationError](err); {
	case a.Config.Addr == "":
		return "STARLING_ADDR is not set, so " + client.DefaultAddr + " was used: set it or --addr to a server address, such as https://starling.example:7470, or run starling dev"
	case errors.As(err, &x509.HostnameError{}):
		return setting + " must match a name in the server's certificate"
	case untrusted:
		return "STARLING_CACERT or --ca-cert must point to the cluster's current ca.pem, and this computer's clock must be correct"
	case errors.Is(err, http.ErrSchemeMismatch):
		return "this server does not use TLS: begin " + setting + " with http://"
	}
	return "check that the server in " + setting + " is running and reachable from this computer"
}

// ServerFlags returns the flags with which another command asks the same server as this one.
func ServerFlags(cmd *cobra.Command) string {
	var words strings.Builder
	for _, name := range []string{"addr", "ca-cert"} {
		if cmd.Flags().Changed(name) {
			fmt.Fprintf(&words, " --%s %s", name, console.ShellWord(cmd.Flag(name).Value.String()))
		}
	}
	return words.String()
}

// suggestionError is the error of a command whose app does not exist, with the name of a similar one.
type suggestionError struct {
	error
	app string
}

func (e suggestionError) Unwrap() error { return e.error }

// UnknownName marks err as being about a name that does not exist, so that a similar app is suggested. Unlike
// starling.ErrNotFound, it does not make WhichEnvironment change the exit code.
func UnknownName(err error) error { return unknownNameError{err} }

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
	if name == "" || DeploymentRE.MatchString(name) || !strings.Contains(err.Error(), name) {
		return err
	}
	ctx, cancel := context.WithTimeout(cmd.Context(), AdviceTimeout)
	defer cancel()
	names, listErr := AppNames(ctx, c, "")
	if listErr != nil || slices.Contains(names, name) {
		return err
	}
	if like := starling.Closest(name, names); like != "" {
		return suggestionError{err, like}
	}
	return err
}

// AdviceTimeout bounds a query whose answer only adds a hint or a warning.
const AdviceTimeout = 2 * time.Second

// RollOutAdvice says how to give a running app its changed settings or secrets.
func RollOutAdvice(app string) string {
	return "to update a running app: starling deploy " + app + " --current"
}

// AppNames lists the names of all apps and of their families. The last argument, a prefix to complete, is ignored.
func AppNames(ctx context.Context, c *client.Client, _ string) (names []cobra.Completion, err error) {
	apps, err := c.Apps(ctx)
	for _, a := range apps {
		names = append(names, a.Name)
		if family := workdir.BlockOf(a); family != a.Name && !slices.Contains(names, family) {
			names = append(names, family)
		}
	}
	return names, err
}
