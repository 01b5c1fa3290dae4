package e2e

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/devcluster"
	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// A machine that boots has nothing in memory, and nobody to ask while the servers are away: the release waits for them,
// and starts by itself when one is back.
func TestSecretsComeBackAfterAReboot(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	c := inProcess(t, devcluster.Size{Regions: 1, Servers: 1, Caches: 1, Machines: 1})
	api := c.apis["r1"]
	server, machine := c.w.Named("r1-server-1"), c.w.Named("r1-machine-1")
	c.use(server)
	sub := c.shopWithSecrets(api, "role == web")
	for _, name := range []string{"DB_PASSWORD", "tls.key"} {
		if _, err := api.SetSecret(t.Context(), "shop", name, []byte(firstPassword)); err != nil {
			t.Fatal(err)
		}
	}
	c.succeeds(api, c.submit(api, sub), 1)
	c.sees(firstPassword, firstPassword, machine.Name)

	c.end(server.Name)
	c.end(machine.Name)
	c.endApps(machine) // with what they had in memory
	saw := filepath.Join(filepath.Dir(machine.Config), "data", "machine", "apps", "shop", "data", "saw")
	if err := os.Remove(saw); err != nil {
		t.Fatal(err)
	}
	c.run(machine)
	c.eventually(60*time.Second, func() error {
		if log, err := os.ReadFile(machine.Log); err != nil || !bytes.Contains(log, []byte("cannot fetch the release's secrets")) {
			return fmt.Errorf("the release does not wait for its secrets: %w", err)
		}
		return nil
	})
	if _, err := os.Stat(saw); err == nil {
		t.Error("the release runs without its secrets")
	}
	c.run(server)
	c.sees(firstPassword, firstPassword, machine.Name)
}

// sealKeys gives a server a file of keys; it reads it when it starts, and then whenever it needs one.
func sealKeys(t *testing.T, p *devcluster.Proc, keys string) (file string) {
	t.Helper()
	file = filepath.Join(filepath.Dir(p.Config), "seal.keys")
	text, err := os.ReadFile(p.Config)
	if err == nil {
		err = os.WriteFile(p.Config, bytes.Replace(text, []byte("server {\n"), []byte("server {\n  seal_key_file = \"seal.keys\"\n"), 1), 0o600)
	}
	if err = errors.Join(err, os.WriteFile(file, []byte(keys), 0o600)); err != nil {
		t.Fatal(err)
	}
	return file
}

// A region is given keys of its own for secrets, loses its only server, and is restored onto a new one: with the keys that the
// backup was sealed with all secrets are there, without them they are asked for by name, and nothing moves.
func TestSecretsAfterARestore(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	c := asProcesses(t, devcluster.Size{Regions: 1, Servers: 1, Caches: 1, Machines: 1})
	old, machine := c.w.Named("r1-server-1"), c.w.Named("r1-machine-1")
	c.use(old)
	sub := c.shopWithSecrets(c.apis["r1"], "role == web")
	for _, name := range []string{"DB_PASSWORD", "tls.key"} {
		if _, err := withInput(t, firstPassword, "secret", "set", "shop", name); err != nil {
			t.Fatal(err)
		}
	}
	c.succeeds(c.apis["r1"], c.submit(c.apis["r1"], sub), 1)

	first, second := newGossipKey(t)+"\n", newGossipKey(t)+"\n"
	file := sealKeys(t, old, first)
	c.restart(old)
	c.serves(old)
	for _, want := range []string{"2 sealed anew", "0 sealed anew"} {
		if out := mustCLI(t, "operator", "reseal"); !strings.Contains(out, want) {
			t.Errorf("%s, want %s", out, want)
		}
	}
	if err := os.WriteFile(file, []byte(second+first), 0o600); err != nil { // a rotation, without a restart
		t.Fatal(err)
	}
	if out := mustCLI(t, "operator", "reseal"); !strings.Contains(out, "2 sealed anew") {
		t.Error(out)
	}
	backup := filepath.Join(t.TempDir(), "r1.snapshot")
	mustCLI(t, "operator", "snapshot", "save", backup)
	if text, err := os.ReadFile(backup); err != nil || !bytes.Contains(text, []byte("tls.key")) {
		t.Error(err)
	} else {
		tellsNot(t, "the backup", text)
	}

	c.lose(old)
	fresh, err := c.w.AddServer("r1", "r1-new-1")
	if err != nil {
		t.Fatal(err)
	}
	file = sealKeys(t, fresh, first) // not the one that the backup needs
	c.again(fresh)
	c.serves(fresh)
	c.use(fresh)
	mustCLI(t, "operator", "snapshot", "restore", backup)
	api := c.client(fresh)
	if _, err := api.Submit(t.Context(), sub); err == nil || !strings.Contains(err.Error(), "DB_PASSWORD, tls.key; set them again") {
		t.Errorf("deployed without the keys: %v", err)
	}
	if _, errs, code := cli(t, "operator", "reseal"); code == 0 || !strings.Contains(errs, "secret DB_PASSWORD of app shop") {
		t.Errorf("%d: %s", code, errs)
	}
	if err := os.WriteFile(file, []byte(second), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Remove(filepath.Join(filepath.Dir(machine.Config), "data", "machine", "apps", "shop", "data", "saw")); err != nil {
		t.Fatal(err)
	}
	c.kill(machine)
	c.endApps(machine)
	c.restart(c.w.Named("r1-cache-1"))
	c.again(machine)
	c.sees(firstPassword, firstPassword, machine.Name)
}

// A region that takes a lost one's apps over has their secrets, if its servers have the same keys: its machines start anew with
// them, and deployments go on.
func TestSecretsAfterATakeover(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	c := inProcess(t, devcluster.Size{Regions: 2, Servers: 1, Caches: 1, Machines: 2})
	lost, left, machine := c.w.Named("r1-server-1"), c.w.Named("r2-server-1"), c.w.Named("r2-machine-1")
	keys := newGossipKey(t)
	for _, p := range []*devcluster.Proc{lost, left} {
		c.end(p.Name)
		sealKeys(t, p, keys)
		c.run(p)
		c.serves(p)
	}
	sub := c.shopWithSecrets(c.client(lost), "role == web")
	for _, name := range []string{"DB_PASSWORD", "tls.key"} {
		if _, err := c.client(lost).SetSecret(t.Context(), "shop", name, []byte(firstPassword)); err != nil {
			t.Fatal(err)
		}
	}
	c.succeeds(c.client(lost), c.submit(c.client(lost), sub), 2)
	if _, err := c.client(lost).SetSecret(t.Context(), "shop", "DB_PASSWORD", []byte(secondPassword)); err != nil { // which runs nowhere yet
		t.Fatal(err)
	}
	c.apply(c.client(lost), starling.App{Name: "later"})
	c.eventually(20*time.Second, func() error { return c.holds(left, "/v1/apps/later") }) // and so all that was before
	gone := c.w.Named("r1-machine-1")
	for _, name := range []string{lost.Name, "r1-cache-1", gone.Name} {
		c.end(name)
	}
	c.endApps(gone)
	if err := os.Remove(filepath.Join(filepath.Dir(gone.Config), "data", "machine", "apps", "shop", "data", "saw")); err != nil {
		t.Fatal(err)
	}
	if _, err := c.client(left).TakeOver(t.Context(), "r1", true); err != nil {
		t.Fatal(err)
	}
	c.end(machine.Name)
	c.endApps(machine) // as a boot does
	c.run(machine)
	c.sees(firstPassword, firstPassword, machine.Name)
	if d := c.wait(c.client(left), c.submit(c.client(left), sub)); d.Phase != starling.PhaseSucceeded {
		t.Errorf("%s: %s", d.Phase, d.Reason)
	}
	c.sees(secondPassword, firstPassword, machine.Name)
}
