package accesscmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os/exec"
	"runtime"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/cmd/cli/command"
	"github.com/starlingdeploy/starling/cmd/cli/console"
	"github.com/starlingdeploy/starling/cmd/cli/session"
	"github.com/starlingdeploy/starling/cmd/cli/view"
	"github.com/starlingdeploy/starling/internal/base/retry"
	"github.com/starlingdeploy/starling/pkg/starling"
)

const (
	defaultLoginPort = 7479
	loginWithin      = 10 * time.Minute
	callbackWithin   = 2 * time.Second // of the browser's request, and of its answer
)

// Login returns `starling login`.
func Login() *cobra.Command {
	var device bool
	var port uint16
	c := command.API("login", "Sign in with your company's identity", command.ExactArgs(0), func(cmd *cobra.Command, api *client.Client, a *command.Flags, _ []string) error {
		api = api.WithTokens(nil)
		file, err := session.File(command.EnvOf(cmd.Context()))
		if err != nil {
			return err
		}
		ctx, cancel := context.WithTimeoutCause(cmd.Context(), loginWithin, fmt.Errorf("sign-in timed out after %s", loginWithin))
		defer cancel()
		var s *starling.Session
		if device || !cmd.Flags().Changed("device") && browser(command.EnvOf(ctx)) == "" {
			s, err = loginByDevice(ctx, api, cmd.ErrOrStderr())
		} else {
			s, err = loginByBrowser(ctx, api, port, cmd.ErrOrStderr())
		}
		if err != nil {
			return err
		}
		if err := session.Save(file, api, s); err != nil {
			return err
		}
		if a.Config.Token != "" {
			fmt.Fprintln(cmd.ErrOrStderr(), "STARLING_TOKEN is set and takes precedence: unset it to use this session")
		}
		if s.Renewal == "" {
			fmt.Fprintf(cmd.ErrOrStderr(), "the provider returned no refresh token, so this session expires in %s\n", s.ExpiresIn)
		}
		return a.Show(cmd, starling.Session{ID: s.ID, Person: s.Person}, "SIGNED IN AS\tSESSION\tGROUPS", func(row func(...any)) {
			row(s.Person.Name, s.ID, strings.Join(s.Person.Groups, ", "))
		})
	})
	c.Flags().BoolVar(&device, "device", false, "confirm a code on another device; the default without a browser")
	c.Flags().Uint16Var(&port, "port", defaultLoginPort, "local port for the browser's redirect; 0 picks a free one")
	return c
}

// windowsOpener opens a URL unchanged, whereas cmd.exe's start would split it at each &.
const windowsOpener = "rundll32"

// browser returns the program that opens an address; empty: there is none.
func browser(env command.Env) string {
	switch {
	case env("BROWSER") != "":
		return env("BROWSER")
	case runtime.GOOS == "darwin" && env("SSH_CONNECTION") == "":
		return "open"
	case runtime.GOOS == "windows" && env("SSH_CONNECTION") == "":
		return windowsOpener
	case env("DISPLAY")+env("WAYLAND_DISPLAY") != "":
		return "xdg-open"
	}
	return ""
}

func openBrowser(env command.Env, address string) error {
	if !strings.HasPrefix(address, "https://") && !strings.HasPrefix(address, "http://") {
		return errors.New("not an HTTP or HTTPS URL")
	}
	cmd := exec.Command(cmp.Or(browser(env), "xdg-open"), address)
	if browser(env) == windowsOpener {
		cmd = exec.Command(windowsOpener, "url.dll,FileProtocolHandler", address)
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	return cmd.Process.Release() // it outlives this command
}

// loginByBrowser takes the provider's code on loopback (RFC 8252, section 7.3).
func loginByBrowser(ctx context.Context, api *client.Client, port uint16, tell io.Writer) (*starling.Session, error) {
	l, err := net.Listen("tcp", fmt.Sprintf("127.0.0.1:%d", port))
	if err != nil {
		return nil, starling.Advise(err, "stop the other starling login, or use --port or --device")
	}
	defer l.Close()
	redirect := "http://" + l.Addr().String() + "/callback"
	begun, err := api.SignInByBrowser(ctx, redirect)
	if err != nil {
		return nil, err
	}
	fmt.Fprintf(tell, "Sign in at %s\n", view.OneLine(begun.URL))
	if err := openBrowser(command.EnvOf(ctx), begun.URL); err != nil {
		fmt.Fprintf(tell, "Could not start a browser; open the URL manually: %v\n", err)
	}
	q, err := awaitCallback(ctx, l, begun.State)
	if err != nil {
		return nil, err
	}
	if q.Has("error") {
		return nil, fmt.Errorf("the identity provider returned %.300q", strings.TrimSpace(q.Get("error")+" "+q.Get("error_description")))
	}
	return api.OpenSession(ctx, starling.SessionProof{Code: q.Get("code"), Verifier: begun.Verifier, RedirectURI: redirect})
}

// awaitCallback returns the query of the first request with the expected state parameter.
func awaitCallback(ctx context.Context, l net.Listener, state string) (url.Values, error) {
	came, failed := make(chan url.Values, 1), make(chan error, 1)
	srv := &http.Server{ReadHeaderTimeout: callbackWithin, Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Query().Get("state") != state {
			http.Error(w, "This is not the sign-in that starling login is waiting for.", http.StatusBadRequest)
			return
		}
		fmt.Fprintln(w, "You can close this tab and return to the terminal.")
		select {
		case came <- r.URL.Query():
		default:
		}
	})}
	go func() { failed <- srv.Serve(l) }()
	defer func() {
		drain, cancel := context.WithTimeout(ctx, callbackWithin)
		defer cancel()
		if srv.Shutdown(drain) != nil {
			srv.Close()
		}
	}()
	select {
	case q := <-came:
		return q, nil
	case err := <-failed:
		return nil, err
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
}

func loginByDevice(ctx context.Context, api *client.Client, tell io.Writer) (*starling.Session, error) {
	begun, err := api.SignInByDevice(ctx)
	if err != nil {
		return nil, err
	}
	fmt.Fprintf(tell, "On any device, open %s and confirm the code %s within %s\n", view.OneLine(begun.URL), view.OneLine(begun.UserCode), min(begun.ExpiresIn.D(), loginWithin))
	for pause := max(begun.Interval.D(), time.Second); ; {
		if retry.Sleep(ctx, pause) != nil {
			return nil, context.Cause(ctx)
		}
		switch s, err := api.OpenSession(ctx, starling.SessionProof{DeviceCode: begun.DeviceCode}); {
		case errors.Is(err, starling.ErrUnavailable):
			fmt.Fprintf(tell, "trying again: %s\n", view.OneLine(err.Error()))
			pause *= 2
		case err != nil || !s.Pending:
			return s, err
		case s.SlowDown:
			pause += 5 * time.Second // RFC 8628, section 3.5
		}
	}
}

// Logout returns `starling logout`.
func Logout() *cobra.Command {
	return command.API("logout", "Revoke your session and remove it from this computer", command.ExactArgs(0), func(cmd *cobra.Command, api *client.Client, a *command.Flags, _ []string) error {
		file, err := session.File(command.EnvOf(cmd.Context()))
		if err != nil {
			return err
		}
		person, err := session.Revoke(cmd.Context(), file, api)
		switch {
		case err != nil:
		case a.JSON:
			err = console.PrintJSON(cmd.OutOrStdout(), starling.SessionChoice{Person: person})
		case person == "":
			_, err = fmt.Fprintln(cmd.OutOrStdout(), "not signed in to", strings.Join(api.Origins(), ", "))
		default:
			_, err = fmt.Fprintln(cmd.OutOrStdout(), person, "is signed out")
		}
		return err
	})
}
