package starling_test

import (
	"cmp"
	"encoding/json"
	"io"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"
)

const module = "github.com/starlingdeploy/starling"

// layers lists the folders from the bottom up. A package belongs to the longest folder that contains it. It may import its
// own folder and lower layers, but no other folder of its layer. ARCHITECTURE.md has the map.
var layers = []string{
	"internal/base internal/testenv",
	"pkg/starling",
	". raftfsm swarm delta web checks packaging internal/config internal/rollout internal/webfiles",
	"pki webhook internal/host",
	"artifact client transport internal/telemetry",
	"objectstore internal/builds internal/cluster internal/devcluster",
	"blobcache",

	"worker",

	"agent/applog agent/fault agent/internal agent/inuse agent/sockets",
	"agent/appstate agent/assets agent/proc",
	"agent/health agent/jobrun agent/proxy agent/vault",
	"agent/driver agent/netns agent/requests",
	"agent/driver/container agent/driver/native agent/driver/systemd",
	"agent",

	"server/auth/rights server/backup/savedkeys server/canary/promquery server/deploy/commitorder server/httpapi/applist server/jobs/logtimes server/routing/forward server/schedule/due",
	"server/auth/privacy server/auth/signin server/ingress server/notify server/raft/raftnode",
	"server/audit server/control server/httpapi",
	"server/auth/seal server/raft/archive server/raft/removal server/routing/route",
	"server/audit/trail server/raft/reconnect",
	"server/raft/replica",
	"server/routing/rpcapi",
	"server/appio server/artifacts server/artifacts/caches server/artifacts/copies server/auth server/backup server/canary server/notify/sinks server/schedule",
	"server/deploy server/fleet server/operator server/regions",
	"server/pushes server/status",
	"server/jobs",
	"server",

	"node",
	"bench",
	"cmd",
	"e2e server/internal/servertest server/httpapi/conformance server/auth/signin/signintest",
}

// roles do not import each other. All of them use the protocol of the fourth, blobcache.
var roles = []string{"agent", "server", "worker"}


// forbidden lists what a folder must not import, each with its reason.
var forbidden = []struct{ pkg, imported, reason string }{
	{"pkg/starling", "github.com/", "the domain stands on the standard library alone"},
	{"pkg/starling", "net/http", "the domain does no I/O"},
	{"pkg/starling", "os", "the domain does no I/O"},
	{"raftfsm", "math/rand", "the state machine is deterministic: randomness comes in the command"},
	{"raftfsm", "net", "the state machine does no I/O"},
	{"raftfsm", "os", "the state machine does no I/O"},
	{"swarm", "math/rand", "the brain is deterministic: its seed is configuration"},
	{"swarm", "net", "the brain does no I/O"},
	{"swarm", "os", "the brain does no I/O"},
	{"swarm", "sync", "one owner, no locks"},
	{"swarm", "github.com/hashicorp", "the brain is plain Go"},
	{"internal/cluster/cell", module + "/transport", "only node and bench wire transport"},
	{"internal/cluster/cell", module + "/internal/cluster/membership", "a benchmark's cells gossip in memory"},
	{"cmd/cli/view", "os", "the view does no I/O"},
	{"cmd/cli/view", "io", "the view returns text"},
	{"cmd/cli/view", "net/http", "the view does no I/O"},
	{"cmd/cli/view", "github.com/", "the view knows neither cobra nor terminals"},
	{"cmd/cli/view", module + "/client", "the view gets values, and asks for none"},
	{"delta", "net", "patches are made of what is given"},
	{"delta", "os", "patches are made of what is given"},
	{"webhook", "os", "what comes in is judged by what is given"},
	{"server/auth/rights", "os", "who may do what is decided by what is given"},
	{"server/auth/rights", "time", "who may do what is decided by what is given"},
	{"server/control", "context", "what a leader decides waits for nothing"},
	{"server/control", "net", "what a leader decides does no I/O"},
	{"server/control", "os", "what a leader decides does no I/O"},
	{"server/control", "log", "what a leader decides does no I/O"},
	{"server/control", "math/rand", "what a leader decides is the same by the same input"},
	{"server/schedule/due", "context", "what is due is decided by what is given"},
	{"server/schedule/due", "os", "what is due is decided by what is given"},
	{"server", module + "/transport", "only node and bench wire transport"},
	{"worker", module + "/transport", "only node and bench wire transport"},
	{"agent", module + "/transport", "only node and bench wire transport"},
	{"blobcache", "github.com/quic-go", "only transport speaks QUIC"},
	{"server", "github.com/quic-go", "only transport speaks QUIC"},
	{"agent", "github.com/quic-go", "only transport speaks QUIC"},
	{"bench/sim/swarmsim", module + "/transport", "the simulator runs only the pure cores"},
	{"bench/sim/swarmsim", module + "/agent", "the simulator runs only the pure cores"},
	{"bench/sim/controlsim", "net", "the control plane is simulated on virtual time, without a socket"},
	{"bench/sim/controlsim", "os", "the control plane is simulated on virtual time, without a disk"},
	{"bench/sim/controlsim", "context", "the control plane is simulated without a goroutine"},
}

type listed struct {
	ImportPath string
	Imports    []string
	GoFiles    []string
}

func within(path, folder string) bool { return path == folder || strings.HasPrefix(path, folder+"/") }

// place returns the folder and layer of a package of this module. The folder is empty if none contains it.
func place(importPath string) (pkg, folder string, layer int) {
	pkg = cmp.Or(strings.TrimPrefix(strings.TrimPrefix(importPath, module), "/"), ".")
	for i, line := range layers {
		for f := range strings.FieldsSeq(line) {
			if within(pkg, f) && len(f) > len(folder) {
				folder, layer = f, i
			}
		}
	}
	return pkg, folder, layer
}

func TestImportsGoDownOnly(t *testing.T) {
	for _, p := range list(t) {
		pkg, folder, layer := place(p.ImportPath)
		if folder == "" {
			t.Errorf("package %q is in no folder of layers", pkg)
		}
		forTests := layer == len(layers)-1
		for _, imp := range p.Imports {
			own := within(imp, module)
			for _, f := range forbidden {
				if within(pkg, f.pkg) && within(imp, strings.TrimSuffix(f.imported, "/")) && !forTests && (!own || within(f.imported, module)) {
					t.Errorf("%s imports %s: %s", pkg, imp, f.reason)
				}
			}
			other, otherFolder, otherLayer := place(imp)
			from, _, _ := strings.Cut(pkg, "/")
			to, _, _ := strings.Cut(other, "/")
			switch {
			case !own, otherFolder == folder:
			case otherLayer >= layer:
				t.Errorf("%s imports %s: imports go down only", pkg, other)
			case from != to && slices.Contains(roles, from) && slices.Contains(roles, to) && !forTests:
				t.Errorf("%s imports %s: roles share code through internal", pkg, other)
			}
		}
	}
}


// ARCHITECTURE.md leads to files that are there.
func TestArchitectureNamesRealFiles(t *testing.T) {
	page, err := os.ReadFile("ARCHITECTURE.md")
	if err != nil {
		t.Fatal(err)
	}
	named := regexp.MustCompile("`([a-z]+/[a-z_/]+\\.go)`").FindAllSubmatch(page, -1)
	if len(named) == 0 {
		t.Fatal("it names no file")
	}
	for _, m := range named {
		if _, err := os.Stat(string(m[1])); err != nil {
			t.Errorf("ARCHITECTURE.md: %v", err)
		}
	}
}

func TestNoClockInPureCores(t *testing.T) {
	out, err := exec.Command("grep", "-rnE", `time\.(Now|Since|Until|After|Sleep|NewTimer|NewTicker|Tick|AfterFunc)\(`,
		"--include=*.go", "--exclude=*_test.go", "raftfsm", "swarm", "server/control", "bench/sim/controlsim", "agent/appstate", "internal/rollout/blame", "cmd/cli/view").CombinedOutput()
	if err == nil {
		t.Errorf("the pure cores read a clock:\n%s", out)
	} else if exit, ok := err.(*exec.ExitError); !ok || exit.ExitCode() != 1 {
		t.Fatalf("grep: %v\n%s", err, out)
	}
}

// An allowlist also excludes indirect I/O, locks and randomness.
func TestMachineCoreImportsOnlyPurePackages(t *testing.T) {
	core := []string{module + "/agent/appstate", module + "/internal/rollout/blame"}
	allowed := slices.Concat(core, []string{"cmp", "fmt", "maps", "math", "slices", "time", module + "/pkg/starling"})
	out, err := exec.Command("go", append([]string{"list", "-f", `{{join .Imports " "}}`}, core...)...).Output()
	if err != nil {
		t.Fatalf("go list: %v", err)
	}
	for imp := range strings.FieldsSeq(string(out)) {
		if !slices.Contains(allowed, imp) {
			t.Errorf("the machine's core imports %s", imp)
		}
	}
}

func list(t *testing.T) []listed {
	t.Helper()
	out, err := exec.Command("go", "list", "-json=ImportPath,Imports,GoFiles", "./...").Output()
	if err != nil {
		t.Fatalf("go list: %v", err)
	}
	var all []listed
	dec := json.NewDecoder(strings.NewReader(string(out)))
	for {
		var p listed
		if err := dec.Decode(&p); err == io.EOF {
			return all
		} else if err != nil {
			t.Fatal(err)
		}
		all = append(all, p)
	}
}
