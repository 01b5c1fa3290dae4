package e2e

import (
	"bytes"
	"context"
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/blobcache"
	"github.com/starlingdeploy/starling/internal/devcluster"
	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/pki"
	"github.com/starlingdeploy/starling/transport"
)

func TestGuardsOfARunningRegion(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	// The machine never runs: its app's port, which the world holds, serves for metrics.
	c := planInProcess(t, devcluster.Size{Regions: 1, Servers: 1, Caches: 1, Machines: 1})
	server, cache := c.w.Named("r1-server-1"), c.w.Named("r1-cache-1")
	metrics := fmt.Sprint("127.0.0.1:", c.w.WithRole(starling.RoleMachine)[0].AppPort)
	file, err := os.ReadFile(server.Config)
	must(err)
	must(os.WriteFile(server.Config, fmt.Appendf(file, "metrics {\n  listen = %q\n}\n", metrics), 0o600))
	c.run(server)
	c.run(cache)
	api, addrs := c.client(server), map[string]string{}
	c.eventually(time.Minute, func() error {
		nodes, err := api.Nodes(t.Context())
		for _, n := range nodes {
			addrs[n.Name] = n.Addr
		}
		if len(addrs) < 2 {
			return errors.Join(err, fmt.Errorf("members: %v", addrs))
		}
		return nil
	})

	credentials, err := c.w.Issue(pki.Request{Name: "lost", Region: "r1", Roles: []starling.Role{starling.RoleMachine}})
	must(err)
	machine, err := transport.Listen(transport.Config{Bind: "127.0.0.1:0", Credentials: credentials})
	must(err)
	defer machine.Close()
	plain := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	asMachine := &http.Client{Transport: &http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, _, addr string) (net.Conn, error) {
		return machine.Dial(ctx, addr, transport.KindControl)
	}}}
	for _, ask := range []struct {
		by   *http.Client
		url  string
		want int
	}{
		{plain, metrics + "/metrics", http.StatusOK},
		{plain, metrics + "/v1/apps", http.StatusNotFound},
		{plain, metrics + "/debug/pprof/", http.StatusNotFound},
		{plain, server.HTTP + "/rpc/v1/status", http.StatusNotFound},
		{asMachine, addrs[server.Name] + "/rpc/v1/status", http.StatusOK},
		{asMachine, addrs[server.Name] + "/v1/apps", http.StatusForbidden},
	} {
		c.eventually(time.Minute, func() error {
			res, err := ask.by.Get("http://" + ask.url)
			if err != nil {
				return err
			}
			if res.StatusCode != ask.want {
				t.Errorf("%s: %s, want %d", ask.url, res.Status, ask.want)
			}
			return res.Body.Close()
		})
	}

	blobs := blobcache.NewClient(func(ctx context.Context, addr string) (net.Conn, error) {
		return machine.Dial(ctx, addr, transport.KindBlob)
	})
	defer blobs.Close()
	askCache := func() error {
		_, err := blobs.Has(t.Context(), addrs[cache.Name], []starling.Digest{{1}})
		return err
	}
	revoke := func(flag string) {
		c.eventually(time.Minute, func() error {
			if _, errs, code := cli(t, "node", "revoke", "lost", flag, "--addr", "http://"+server.HTTP); code != 0 {
				return errors.New(errs)
			}
			return nil
		})
	}
	c.eventually(time.Minute, askCache)
	revoke("--unknown")
	c.eventually(time.Minute, func() error {
		if err := askCache(); !strings.Contains(fmt.Sprint(err), "refused this node's certificate") {
			return errors.Join(errors.New("the cache does not refuse a revoked machine"), err)
		}
		return nil
	})
	revoke("--off")
	c.eventually(time.Minute, askCache)

	hook, err := api.CreateWebhook(t.Context(), starling.NewWebhook{Name: "git", Kind: starling.WebhookGeneric})
	must(err)
	saved := filepath.Join(t.TempDir(), "r1.snapshot")
	mustCLI(t, "operator", "snapshot", "save", saved, "--addr", "http://"+server.HTTP)
	backup, err := os.ReadFile(saved)
	must(err)
	var sealed []byte
	_, rest, _ := bytes.Cut(backup, []byte(`"sealed":`))
	must(json.NewDecoder(bytes.NewReader(rest)).Decode(&sealed))
	for _, p := range []*devcluster.Proc{server, cache} {
		var keys [][]byte
		ring, err := os.ReadFile(filepath.Join(filepath.Dir(p.Config), "data", "keyring.json"))
		must(errors.Join(err, json.Unmarshal(ring, &keys)))
		key, err := hkdf.Key(sha256.New, keys[0], nil, "starling/1 secrets of r1", 32)
		must(err)
		block, err := aes.NewCipher(key)
		must(err)
		gcm, err := cipher.NewGCMWithRandomNonce(block)
		must(err)
		if text, err := gcm.Open(nil, nil, sealed[1:], []byte("r1 webhook git")); !bytes.Contains(text, []byte(hook.Secret)) {
			t.Errorf("the key in the data_dir of %s does not open the backup: %v", p.Name, err)
		}
	}
}
