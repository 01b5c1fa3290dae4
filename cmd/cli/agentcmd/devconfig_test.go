//go:build linux

package agentcmd

import (
	"log/slog"
	"net"
	"path/filepath"
	"testing"

	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/node"
)

// A data directory in use, a busy port, and a certificate for somebody else are
// refused with a hint.
func TestAgentRefusesToStart(t *testing.T) {
	testenv.Integration(t)
	dir := t.TempDir()
	dev := func(change func(*node.Config)) error {
		cfg := &node.Config{DataDir: filepath.Join(dir, "data"), Bind: "127.0.0.1", Ports: &node.Ports{HTTP: new(int), QUIC: new(int), Gossip: new(int)}}
		if err := devConfig(cfg); err != nil {
			t.Fatal(err)
		}
		change(cfg)
		if err := cfg.Finish(); err != nil {
			t.Fatal(err)
		}
		return node.Run(t.Context(), cfg, slog.New(slog.NewTextHandler(t.Output(), nil)), nil)
	}
	busy, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer busy.Close()
	port := busy.Addr().(*net.TCPAddr).Port
	testenv.WantError(t, dev(func(c *node.Config) { c.Ports.HTTP = &port }), nil, "another port")
	testenv.WantError(t, dev(func(c *node.Config) { c.Name = "somebody-else" }), nil, "is for dev in region dev")

	unlock, err := node.LockDataDir(filepath.Join(dir, "data"))
	if err != nil {
		t.Fatal(err)
	}
	defer unlock()
	testenv.WantError(t, dev(func(*node.Config) {}), nil, "in use by another process")
}
