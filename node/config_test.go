package node

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/config/units"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server/raft/raftnode"
)

const agentHCL = `
region    = "us-east"
name      = "s1"
zone      = "a"
rack      = "r12"
data_dir  = "/var/lib/starling"
bind      = "0.0.0.0"
advertise = "10.0.0.5"
join      = ["10.0.0.2:7472"]
regions   = { "eu-west" = ["10.1.0.2:7471"] }
ports {
  http = 7480
}
server {
  enabled          = true
  bootstrap_expect = 3
}
cache {
  enabled   = true
  max_bytes = "500GiB"
  egress    = "40Gbit"
  egress_to = { ap = "80Mbit" }
}
worker {
  enabled = true
  slots   = 2
}
machine {
  enabled = true
  tags    = { role = "web" }
}
tls {
  ca   = "ca.pem"
  cert = "node.pem"
  key  = "node-key.pem"
}
gossip {
  key_file = "gossip.key"
}
limits {
  upload   = "1Gbit"
  download = "2Gbit"
}
`

func writeFile(t *testing.T, name, content string) string {
	t.Helper()
	p := filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(p, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	return p
}

func TestAgentFile(t *testing.T) {
	p := writeFile(t, "agent.hcl", agentHCL)
	cfg, err := Load([]string{p})
	if err != nil {
		t.Fatal(err)
	}
	if err := cfg.Finish(); err != nil {
		t.Fatal(err)
	}
	s, home := cfg.settings, filepath.Dir(p)
	if len(s.roles) != 4 || s.httpAddr != "0.0.0.0:7480" || s.quicAddr != "0.0.0.0:7471" || s.advertisedQUIC != "10.0.0.5:7471" ||
		s.cellPort != defaultCellPort || s.caFile != filepath.Join(home, "ca.pem") || s.server.httpCertFile != filepath.Join(home, "node.pem") ||
		s.regions["eu-west"][0] != "10.1.0.2:7471" || s.replicas != defaultReplicas || s.cores != 0 {
		t.Errorf("%+v", s)
	}
	if s.cache.maxBytes != 500<<30 || s.cache.egressBytesPerSecond != 5_000_000_000 || s.cache.egressTo["ap"] != 10_000_000 ||
		s.uploadBytesPerSecond != 125_000_000 || s.downloadBytesPerSecond != 250_000_000 {
		t.Errorf("%+v, upload %d, download %d", s.cache, s.uploadBytesPerSecond, s.downloadBytesPerSecond)
	}
}

func TestAgentFileErrorsSayWhereAndWhat(t *testing.T) {
	for name, c := range map[string]struct{ from, to, want string }{
		"typo":           {"bootstrap_expect = 3", "bootstrap_expext = 3", "agent.hcl:16,3"},
		"syntax":         {`rack      = "r12"`, `rack = "r12`, "agent.hcl:5"},
		"wrong type":     {"slots   = 2", `slots = "two"`, "agent.hcl:26"},
		"even servers":   {"bootstrap_expect = 3", "bootstrap_expect = 4", "1, 3 or 5"},
		"autopilot":      {"bootstrap_expect = 3", "autopilot {\n    dead_after = \"soon\"\n  }", "server.autopilot.dead_after"},
		"no time":        {"bootstrap_expect = 3", "autopilot {\n    server_stabilization_time = \"0s\"\n  }", "server_stabilization_time"},
		"min_quorum":     {"bootstrap_expect = 3", "autopilot {\n    min_quorum = -1\n  }", "min_quorum"},
		"region":         {`region    = "us-east"`, `region = "US East"`, "region"},
		"advertise":      {`advertise = "10.0.0.5"`, "", "advertise"},
		"no certificate": {"tls {\n  ca   = \"ca.pem\"\n  cert = \"node.pem\"\n  key  = \"node-key.pem\"\n}", "", "tls ca create"},
		"rate":           {`upload   = "1Gbit"`, `upload = "1GB"`, "limits.upload"},
		"size":           {`max_bytes = "500GiB"`, `max_bytes = "much"`, "cache.max_bytes"},
		"window":         {"limits {", "transport {\n  stream_window = \"wide\"\n}\nlimits {", "transport.stream_window"},
		"coalescing":     {"limits {", "transport {\n  receive_coalesce = \"long\"\n}\nlimits {", "transport.receive_coalesce"},
		"open HTTP":      {"limits {", "http {\n  tls = false\n}\nlimits {", "loopback"},
	} {
		src := strings.Replace(agentHCL, c.from, c.to, 1)
		if src == agentHCL {
			t.Fatalf("%s: nothing replaced", name)
		}
		cfg, err := Load([]string{writeFile(t, "agent.hcl", src)})
		if err == nil {
			err = cfg.Finish()
		}
		if err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: error %v, want one with %q", name, err, c.want)
		}
	}
}

func TestQuantities(t *testing.T) {
	for text, want := range map[string]int64{"1024": 1024, "1KiB": 1024, "1.5 GB": 1_500_000_000, "10b": 10} {
		if got, err := units.ParseBytes("x", text); err != nil || got != want {
			t.Errorf("%q: %d, %v", text, got, err)
		}
	}
	for _, text := range []string{"", "x", "-1GB", "1XB", "1e400", "NaNGB"} {
		if _, err := units.ParseBytes("x", text); err == nil {
			t.Errorf("%q was accepted", text)
		}
	}
	if _, err := units.ParseRate("x", "10"); err == nil {
		t.Error("a rate without a unit was accepted")
	}
}

func TestAutopilotBlock(t *testing.T) {
	src := strings.Replace(agentHCL, "bootstrap_expect = 3", `bootstrap_expect = 3
  autopilot {
    cleanup_dead_servers      = false
    dead_after                = "24h"
    min_quorum                = 5
    server_stabilization_time = "90s"
  }`, 1)
	for text, want := range map[string]raftnode.Autopilot{
		agentHCL: {},
		src:      {KeepDeadServers: true, DeadAfter: 24 * time.Hour, MinQuorum: 5, Stabilization: 90 * time.Second},
	} {
		cfg, err := Load([]string{writeFile(t, "agent.hcl", text)})
		if err != nil {
			t.Fatal(err)
		}
		if err := cfg.Finish(); err != nil {
			t.Fatal(err)
		}
		if got := cfg.settings.server.autopilot; got != want {
			t.Errorf("%+v, want %+v", got, want)
		}
	}
}

func TestHistoryConfig(t *testing.T) {
	if h, err := (&HistoryBlock{Keep: 5000, MaxAge: "2160h"}).read(); err != nil || h.Keep != 5000 || h.MaxAge != 2160*time.Hour {
		t.Errorf("%+v, %v", h, err)
	}
	for _, b := range []HistoryBlock{{Keep: -1}, {Keep: 2_000_000}, {MaxAge: "90d"}, {MaxAge: "1m"}} {
		if _, err := b.read(); !starling.IsInvalid(err) {
			t.Errorf("%+v: %v", b, err)
		}
	}
}
