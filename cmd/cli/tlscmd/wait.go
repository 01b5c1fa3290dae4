package tlscmd

import (
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/cmd/cli/command"
	"github.com/starlingdeploy/starling/cmd/cli/console"
	"github.com/starlingdeploy/starling/cmd/cli/exit"
	"github.com/starlingdeploy/starling/cmd/cli/fileio"
	"github.com/starlingdeploy/starling/cmd/cli/keyfiles"
	"github.com/starlingdeploy/starling/cmd/cmdline"
	"github.com/starlingdeploy/starling/internal/base/retry"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/pki"
)

// rotationStep returns what a group of processes still needs to complete a rotation step, or "" if nothing.
type rotationStep func(starling.Holders) string

func tlsWaitCommand() *cobra.Command {
	return command.Group("wait", "Wait until the next step of a rotation is safe in this region",
		waitStepCommand("trusted FILE", "Wait until every process has this "+keyfiles.CA, trustedStep),
		waitStepCommand("signed FILE", "Wait until no certificate depends on an issuer older than this "+keyfiles.CA+", "+keyfiles.Enrol+" or "+keyfiles.Renew, signedStep))
}

func trustedStep(file []byte) (rotationStep, error) {
	trust, err := pki.ParseTrust(file)
	if err != nil {
		return nil, err
	}
	return func(h starling.Holders) string {
		switch {
		case h.Trust == trust.ID():
			return ""
		case h.Kind == starling.HolderEnrolled:
			return "another " + keyfiles.CA + "; machines update once all servers have the same files"
		}
		return "another " + keyfiles.CA + "; copy it there, or check the log for why it was rejected"
	}, nil
}

func signedStep(file []byte) (rotationStep, error) {
	cert, kind, err := pki.ParseAuthority(file)
	if err != nil {
		return nil, err
	}
	id := pki.ID(cert)
	return func(h starling.Holders) string {
		server := h.Kind == starling.HolderServer
		switch {
		case kind == starling.ExpiryCA && h.CA != id:
			return "a certificate or an intermediate CA under CA " + h.CA
		case kind == starling.ExpiryEnrolment && server && h.Enrolment != id, kind == starling.ExpiryRenewal && server && h.Renewal != id:
			return fmt.Sprintf("does not have this %s authority; copy it there with its key, or check the log for why it was rejected", kind)
		case kind == starling.ExpiryEnrolment && h.Kind == starling.HolderEnrolled && h.Issuer != id,
			kind == starling.ExpiryRenewal && (server || h.Kind == starling.HolderMember) && h.Issuer != id:
			return "still signed by " + h.Issuer
		}
		return ""
	}, nil
}

// behind lists the processes that block the step, and the offline ones that will miss it.
func (step rotationStep) behind(status *starling.CertificateStatus, skipAway bool) (waiting, away string) {
	for _, h := range status.Holders {
		switch lacks := step(h); {
		case lacks == "":
		case h.Away && h.Kind == starling.HolderEnrolled:
			away += "\n  " + holderNames(h) + ": will update when it returns"
		case h.Away && !skipAway:
			waiting += "\n  " + holderNames(h) + ": would be cut off; start it, or pass --skip-away"
		case h.Away:
			away += "\n  " + holderNames(h) + ": will need the new " + keyfiles.CA + " and a new certificate"
		case h.Trust == "":
			waiting += "\n  " + holderNames(h) + ": has not reported to this leader yet"
		default:
			waiting += "\n  " + holderNames(h) + ": " + lacks
		}
	}
	return waiting, away
}

func waitStepCommand(use, short string, read func(file []byte) (rotationStep, error)) *cobra.Command {
	var timeout time.Duration
	var skipAway bool
	c := command.API(use, short, command.ExactArgs(1), func(cmd *cobra.Command, c *client.Client, a *command.Flags, args []string) error {
		file, err := fileio.Read(cmdline.Stdin(cmd), args[0])
		if err != nil {
			return err
		}
		step, err := read(file)
		if err != nil {
			return exit.With(exit.Usage, fmt.Sprintf("%s: %v", fileio.Name(args[0]), err))
		}
		for began, said := time.Now(), ""; ; {
			var waiting, away string
			status, err := c.Certificates(cmd.Context())
			switch {
			case err == nil:
				waiting, away = step.behind(status, skipAway)
			case errors.Is(err, starling.ErrUnavailable):
				waiting = "\n  " + err.Error()
			default:
				return err
			}
			switch {
			case waiting == "" && a.JSON:
				return console.PrintJSON(cmd.OutOrStdout(), status)
			case waiting == "":
				_, err := fmt.Fprintf(cmd.OutOrStdout(), "region %s is ready for the next step%s\n", status.Region, away)
				return err
			case time.Since(began) >= timeout:
				return exit.With(exit.Failed, "the next step is not safe yet:"+waiting)
			case waiting != said:
				fmt.Fprintln(cmd.ErrOrStderr(), "waiting for"+waiting)
				said = waiting
			}
			// Back off, because each request makes the leader scan all machines.
			if err := retry.Sleep(cmd.Context(), min(250*time.Millisecond+time.Since(began)/20, 10*time.Second)); err != nil {
				return err
			}
		}
	})
	c.Flags().DurationVar(&timeout, "timeout", time.Hour, "exit 1 after this time; 0 checks once")
	c.Flags().BoolVar(&skipAway, "skip-away", false, "do not wait for offline agents that cannot update themselves")
	return c
}
