// Package tlscmd has the command tls, which creates, inspects and rotates a cluster's certificates.
package tlscmd

import (
	"fmt"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/cmd/cli/command"
	"github.com/starlingdeploy/starling/cmd/cli/keyfiles"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/pki"
)

// TLS returns `starling tls`.
func TLS() *cobra.Command {
	return command.Group("tls", "Create, inspect and rotate the cluster's certificates",
		command.Group("ca", "Manage the cluster's CA", caCreateCommand(), caEnrolCommand(), caRenewalCommand(), caExtendCommand(), caRotateCommand(), caRetireCommand(), caRevokeCommand()),
		command.Group("cert", "Certificates of processes", certCreateCommand()),
		tlsStatusCommand(), tlsWaitCommand())
}

func caCreateCommand() *cobra.Command {
	var dir, cluster string
	c := &cobra.Command{
		Use:   "create",
		Short: "Create the CA: " + keyfiles.CA + " for every process, " + keyfiles.CAKey + " to keep offline",
		Args:  command.ExactArgs(0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := starling.CheckName("cluster", cluster); err != nil {
				return err
			}
			ca, err := pki.NewCA(cluster, time.Now())
			if err != nil {
				return err
			}
			keyPEM, err := ca.KeyPEM()
			if err != nil {
				return err
			}
			if err := keyfiles.WriteNew(dir, map[string][]byte{keyfiles.CA: ca.CertPEM(), keyfiles.CAKey: keyPEM}); err != nil {
				return err
			}
			fmt.Fprintf(cmd.OutOrStdout(), "wrote %s and %s: keep the key offline\n", filepath.Join(dir, keyfiles.CA), filepath.Join(dir, keyfiles.CAKey))
			return nil
		},
	}
	c.Flags().StringVar(&dir, "dir", ".", "directory to write to")
	c.Flags().StringVar(&cluster, "cluster", "starling", "name of the cluster")
	return c
}

func caEnrolCommand() *cobra.Command {
	c := authorityCommand(keyfiles.Enrol, keyfiles.EnrolKey, (*pki.CA).IssueEnroller)
	c.Use, c.Short = "enrol", "Create a region's enrolment authority, the intermediate CA that signs machines' certificates"
	c.Long = "Writes " + keyfiles.Enrol + " and " + keyfiles.EnrolKey + " for all servers of the region (tls { enrol_cert, enrol_key }).\n" +
		"They can only issue machine certificates for that region; the root CA's key stays offline."
	return c
}

func caRenewalCommand() *cobra.Command {
	c := authorityCommand(keyfiles.Renew, keyfiles.RenewKey, (*pki.CA).IssueRenewer)
	c.Use, c.Short = "renewal", "Create a region's renewal authority, the intermediate CA that renews server, cache and worker certificates"
	c.Long = "Writes " + keyfiles.Renew + " and " + keyfiles.RenewKey + " for all servers of the region (tls { renew_cert, renew_key }).\n"
	return c
}

// authorityCommand writes the two files of one of a region's authorities.
func authorityCommand(certName, keyName string, sign func(*pki.CA, string, time.Duration, time.Time) (cert, key []byte, err error)) *cobra.Command {
	var dir, caDir, region string
	var ttl time.Duration
	c := &cobra.Command{
		Args: command.ExactArgs(0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			ca, err := keyfiles.LoadCA(caDir)
			if err != nil {
				return err
			}
			certPEM, keyPEM, err := sign(ca, region, ttl, time.Now())
			if err != nil {
				return err
			}
			if err := keyfiles.WriteNew(dir, map[string][]byte{certName: certPEM, keyName: keyPEM}); err != nil {
				return err
			}
			life := "as long as the CA"
			if ttl != 0 {
				life = ttl.String()
			}
			fmt.Fprintf(cmd.OutOrStdout(), "wrote %s and %s for the servers of %s, valid for %s\n",
				filepath.Join(dir, certName), filepath.Join(dir, keyName), region, life)
			return nil
		},
	}
	f := c.Flags()
	f.StringVar(&dir, "dir", ".", "directory to write to")
	f.StringVar(&caDir, "ca-dir", ".", "directory with "+keyfiles.CA+" and "+keyfiles.CAKey)
	f.StringVar(&region, "region", "", "region for which it signs")
	f.DurationVar(&ttl, "ttl", 0, "how long it is valid, if shorter than the CA; no certificate that it signs is valid for longer")
	return c
}

func certCreateCommand() *cobra.Command {
	var dir, caDir, region, name string
	var roles, hosts []string
	var ttl time.Duration
	c := &cobra.Command{
		Use:   "create",
		Short: "Create an agent's certificate, with its roles and region",
		Long: "Writes " + keyfiles.CA + ", " + keyfiles.Cert + " and " + keyfiles.Key + " (Ed25519, for QUIC and signatures), and for servers\n" +
			keyfiles.HTTP + " and " + keyfiles.HTTPKey + " (ECDSA P-256, for the HTTP API and browsers; also good for localhost).",
		Args: command.ExactArgs(0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			ca, err := keyfiles.LoadCA(caDir)
			if err != nil {
				return err
			}
			req := pki.Request{Name: name, Region: region, TTL: ttl}
			for _, r := range roles {
				req.Roles = append(req.Roles, starling.Role(r))
			}
			if slices.Contains(req.Roles, starling.RoleServer) {
				for _, h := range []string{"localhost", "127.0.0.1", "::1"} {
					if !slices.Contains(hosts, h) {
						hosts = append(hosts, h)
					}
				}
			}
			for _, h := range hosts {
				if ip := net.ParseIP(h); ip != nil {
					req.IPs = append(req.IPs, ip)
				} else {
					req.Hosts = append(req.Hosts, h)
				}
			}
			files, err := issue(ca, req)
			if err != nil {
				return err
			}
			// The folder may be the CA's own, or have its ca.pem already.
			if there, err := keyfiles.LoadTrust(filepath.Join(dir, keyfiles.CA)); err != nil || !slices.ContainsFunc(there.CAs(), ca.Trust().CAs()[0].Equal) {
				files[keyfiles.CA] = ca.Trust().PEM()
			}
			if err := keyfiles.WriteNew(dir, files); err != nil {
				return err
			}
			fmt.Fprintf(cmd.OutOrStdout(), "wrote the certificate of %s in %s (%s) to %s, valid for %s\n", name, region, strings.Join(roles, ", "), dir, ttl)
			return nil
		},
	}
	f := c.Flags()
	f.StringVar(&dir, "dir", ".", "directory to write to")
	f.StringVar(&caDir, "ca-dir", ".", "directory with "+keyfiles.CA+" and "+keyfiles.CAKey)
	f.StringVar(&region, "region", "", "region of the process")
	f.StringVar(&name, "name", "", "name of the process, unique in its region")
	f.StringSliceVar(&roles, "role", nil, "server, cache, worker, machine; may be given several times")
	f.StringSliceVar(&hosts, "host", nil, "host names and IP addresses for the HTTP API")
	f.DurationVar(&ttl, "ttl", 365*24*time.Hour, "how long it is valid")
	return c
}

// issue makes all files of one process, by name.
func issue(ca *pki.CA, req pki.Request) (map[string][]byte, error) {
	cert, key, err := ca.Issue(req, time.Now())
	if err != nil {
		return nil, err
	}
	files := map[string][]byte{keyfiles.Cert: cert, keyfiles.Key: key}
	for _, r := range req.Roles {
		if r != starling.RoleServer {
			continue
		}
		if files[keyfiles.HTTP], files[keyfiles.HTTPKey], err = ca.IssueHTTP(req, time.Now()); err != nil {
			return nil, err
		}
	}
	return files, nil
}
