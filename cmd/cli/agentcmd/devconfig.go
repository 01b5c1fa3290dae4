//go:build linux

package agentcmd

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/starlingdeploy/starling/cmd/cli/keyfiles"
	"github.com/starlingdeploy/starling/node"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/pki"
)

// devConfig fills a configuration for --dev: every role on loopback, plain HTTP
// without tokens, and certificates of its own, made once below the data directory.
func devConfig(c *node.Config) error {
	if c.Name == "" {
		c.Name = "dev"
	}
	if c.Region == "" {
		c.Region = "dev"
	}
	if c.DataDir == "" {
		c.DataDir = filepath.Join(".starling", "agent")
	}
	dir, err := filepath.Abs(c.DataDir)
	if err != nil {
		return fmt.Errorf("data_dir: %w", err)
	}
	c.DataDir = dir
	c.Server = &node.ServerBlock{Enabled: true, BootstrapExpect: 1, Replicas: 1}
	c.Cache = &node.CacheBlock{Enabled: true}
	c.Worker = &node.WorkerBlock{Enabled: true, AllowFileRepos: true, Sandbox: "auto"}
	if c.Machine == nil {
		c.Machine = &node.MachineBlock{}
	}
	c.Machine.Enabled = true
	off := false
	c.Machine.AppUsers = cmp.Or(c.Machine.AppUsers, &off)
	c.HTTP = &node.HTTPBlock{TLS: &off, ACL: &off}

	tlsDir := filepath.Join(dir, "tls")
	keyFileName := filepath.Join(tlsDir, "gossip.key")
	if _, err := os.Stat(keyFileName); err != nil {
		if err := makeDevIdentity(c, tlsDir); err != nil {
			return err
		}
	}
	c.TLS = &node.TLSBlock{CA: filepath.Join(tlsDir, keyfiles.CA), Cert: filepath.Join(tlsDir, keyfiles.Cert), Key: filepath.Join(tlsDir, keyfiles.Key)}
	c.Gossip = &node.GossipBlock{KeyFile: keyFileName}
	return nil
}

// makeDevIdentity makes an authority, one certificate with all roles and a gossip key.
// The authority's key is not kept.
func makeDevIdentity(c *node.Config, dir string) error {
	ca, err := pki.NewCA("dev", time.Now())
	if err != nil {
		return err
	}
	cert, key, err := ca.Issue(pki.Request{Name: c.Name, Region: c.Region, Roles: starling.Roles, TTL: 10 * 365 * 24 * time.Hour}, time.Now())
	if err != nil {
		return err
	}
	err = keyfiles.WriteNew(dir, map[string][]byte{
		keyfiles.CA: ca.CertPEM(), keyfiles.Cert: cert, keyfiles.Key: key, "gossip.key": []byte(keyfiles.NewGossipKey() + "\n"),
	})
	if err != nil {
		return fmt.Errorf("%w (if an earlier start was interrupted, remove %s)", err, strings.TrimSuffix(dir, "/"))
	}
	return nil
}
