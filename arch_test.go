package starling_test

import (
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

// floors holds each package's floor, see ARCHITECTURE.md. Imports go down only;
// packages on one floor never import each other.
var floors = map[string]int{
	"internal/lazyregexp":    -1,
	"pkg/starling":           0,
	"":                       1, // aliases for outside programs
	"internal/fsutil":        0,
	"internal/compatmode":    0,
	"internal/inflight":      0,
	"internal/rawsock":       0,
	"internal/cpuload":       0,
	"internal/bufpool":       0,
	"internal/input":         0,
	"internal/metric":        0,
	"internal/dockerfile":    0,
	"internal/userns":        0,
	"build/engine":           1,
	"internal/stall":         0,
	"internal/stableread":    0,
	"internal/unarchive":     1,
	"internal/retry":         0,
	"internal/rawenvelope":   0,
	"internal/manifestcodec": 1,
	"internal/broadcast":     0,
	"server/commitorder":     1,
	"internal/selftest":      1,
	"internal/buildinputs":   1,
	"internal/filetime":      1,
	"internal/basestore":     1,
	"internal/blame":         1,
	"internal/nodeindex":     1,
	"internal/sorteddiff":    0,
	"server/applist":         1,
	"internal/goaldiff":      1,
	"internal/traffic":       1,
	"raftfsm":                1,
	"swarm":                  1,
	"internal/units":         1,
	"artifact":               1,
	"build/pristine":         1,
	"build/buildcache":       1,
	"delta":                  1,
	"pki":                    1,
	"internal/rpc":           1,
	"client":                 1,
	"web":                    1,
	"server/forward":         1,
	"internal/tracing":       1,
	"server/promquery":       1,
	"webhook":                1,
	"server/rights":          1,
	"internal/hclfile":       1,
	"internal/treecheck":     1,
	"internal/scaffold":      1,
	"internal/logtext":       0,
	"internal/logtimes":      0,
	"internal/static":        0,
	"internal/hostnet":       0,
	"internal/hostaddr":      0,
	"internal/savedkeys":     0,
	"internal/mounts":        0,
	"internal/operatorenv":   1,
	"process/upgrade":        1,
	"internal/portcheck":     0,
	"internal/doctor":        4,
	"internal/setup":         5,
	"packaging/skips":        0,
	"packaging/units":        0,
	"internal/outbound":      1,
	"internal/patchbase":     2,
	"internal/chunkpush":     3,
	"artifact/oci":           2,
	"transport":              2,
	"internal/membership":    2,
	"server/raftnode":        2,
	"blobcache":              2,
	"server/ingress":         2,
	"server/privacy":         2,
	"server/notify":          2,
	"internal/enrol":         2,
	"server/signin":          2,
	"internal/rollbackdiff":  1,
	"internal/turns":         2,
	"internal/cell":          2,
	"world":                  2,
	"server/control":         3,
	"blobcache/replicator":   3,
	"blobcache/refill":       3,
	"blobcache/upkeep":       3,
	"server/audit":           3,
	"build":                  3,
	"agent":                  3,
	"server/httpapi":         3,
	"server":                 4,
	"process":                5,
	"packaging":              0,

	// Above the programs, which must not link a provider.
	"server/signin/signintest":          7,
	"server/signin/signintest/provider": 8,
	"server/httpapi/conformance":        8,

	"transport/stripe":   0,
	"internal/bubble":    0, // for tests only
	"internal/testenv":   0, // for tests only
	"internal/testdisk":  0, // for tests only
	"internal/testimage": 0, // for tests only

	"blobcache/internal/blobtest": 1, // for tests only
	"server/internal/servertest":  7, // for tests only
	"internal/pipenet":            0, // for tests only

	"objectstore/backupcheck": 3,

	"objectstore":           1,
	"objectstore/watch":     2,
	"objectstore/layout":    2,
	"objectstore/storetest": 2, // for tests only

	"packaging/mutants/probe": 0,
	"packaging/mutants":       1,

	"packaging/released":  8, // for tests only
	"packaging/compat":    9,
	"packaging/behaviour": 9,

	"bench/imageapps": 5, // for tests only
	"bench/imagediff": 5, // for tests only

	"bench/faults":       1,
	"bench/vclock":       0,
	"bench/memnet":       0,
	"bench/fullcell":     6,
	"bench/lab":          2,
	"bench/history":      2,
	"bench/trial":        3,
	"bench/sim":          4,
	"bench/plane":        4,
	"bench/rollouts":     4,
	"bench/day":          4,
	"bench/chaos":        4,
	"bench/update":       4,
	"bench/load":         5,
	"bench/load/serving": 4,
	"bench/load/outage":  0,
	"bench/load/testapp": 0,
	"bench/soak":         4,
	"bench":              5,

	"bench/backups":   5, // for tests only
	"bench/switching": 5, // for tests only
	"bench/verdicts":  5, // for tests only

	"cmd/cmdline":        5,
	"cmd/cli/view":       2,
	"cmd/cli":            6,
	"e2e":                9,
	"internal/appfile":   2,
	"internal/hookenv":   1,
	"internal/appcheck":  3,
	"cmd/starling":       7,
	"cmd/starling-bench": 7,
}

// agentFloors orders the agent's own packages, which share its floor.
var agentFloors = map[string]int{
	"agent/fault":            1,
	"agent/applog":           1,
	"agent/inuse":            1,
	"agent/sockets":          1,
	"agent/internal/testapp": 1,
	"agent/appstate":         2,
	"agent/proc":             2,
	"agent/health":           3,
	"agent/vault":            3,
	"agent/proxy":            3,
	"agent/requests":         4,
	"agent/netns":            4,
	"agent/driver":           4,
	"agent/driver/native":    5,
	"agent/driver/systemd":   5,
	"agent/driver/container": 5,
	"agent":                  6,
}

// serverFloors orders the server's own parts, which share its floor.
var serverFloors = map[string]int{
	"server/archive":   1,
	"server/removal":   1,
	"server/route":     1,
	"server/seal":      1,
	"server/reconnect": 2,
	"server/trail":     2,
	"server/replica":   3,
	"server/rpcapi":    4,
	"server/access":    5,
	"server/appio":     5,
	"server/artifacts": 5,
	"server/backup":    5,
	"server/caches":    5,
	"server/canary":    5,
	"server/copies":    5,
	"server/secrets":   5,
	"server/sinks":     5,
	"server/deploy":    6,
	"server/fleet":     6,
	"server/operator":  6,
	"server/regions":   6,
	"server/pushes":    7,
	"server/status":    7,
	"server/jobs":      8,
	"server":           9,
}

// exceptions are imports within a floor, each with its reason.
var exceptions = map[[2]string]string{
	{"objectstore", "internal/outbound"}:      "masks credentials in errors",
	{"internal/tracing", "internal/outbound"}: "masks credentials in errors",
	{"server/promquery", "internal/outbound"}: "masks credentials in errors",
	{"client", "internal/outbound"}:           "both read client certificates",
	{"internal/manifestcodec", "delta"}:       "manifests are patched like chunks",
	{"artifact", "pki"}:                       "manifests are signed with the node's certificate",
}

// forbidden imports of third-party or standard packages, each with its reason.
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
	{"internal/cell", module + "/transport", "only cmd and bench wire transport"},
	{"internal/cell", module + "/internal/membership", "a benchmark's cells gossip in memory"},
	{"cmd/cli/view", "os", "the view does no I/O"},
	{"cmd/cli/view", "io", "the view returns text"},
	{"cmd/cli/view", "net/http", "the view does no I/O"},
	{"cmd/cli/view", "github.com/", "the view knows neither cobra nor terminals"},
	{"cmd/cli/view", module + "/client", "the view gets values, and asks for none"},
	{"delta", "net", "patches are made of what is given"},
	{"delta", "os", "patches are made of what is given"},
	{"webhook", "os", "what comes in is judged by what is given"},
	{"server/rights", "os", "who may do what is decided by what is given"},
	{"server/rights", "time", "who may do what is decided by what is given"},
	{"server/control", "context", "what a leader decides waits for nothing"},
	{"server/control", "net", "what a leader decides does no I/O"},
	{"server/control", "os", "what a leader decides does no I/O"},
	{"server/control", "log", "what a leader decides does no I/O"},
	{"server/control", "math/rand", "what a leader decides is the same by the same input"},
	{"server", module + "/transport", "only cmd and bench wire transport"},
	{"build", module + "/transport", "only cmd and bench wire transport"},
	{"agent", module + "/transport", "only cmd and bench wire transport"},
	{"server/httpapi", module + "/transport", "only cmd and bench wire transport"},
	{"blobcache", "github.com/quic-go", "only transport speaks QUIC"},
	{"blobcache/replicator", "github.com/quic-go", "only transport speaks QUIC"},
	{"server", "github.com/quic-go", "only transport speaks QUIC"},
	{"agent", "github.com/quic-go", "only transport speaks QUIC"},
	{"bench/sim", module + "/transport", "the simulator stands on floors 0 and 1"},
	{"bench/sim", module + "/agent", "the simulator stands on floors 0 and 1"},
	{"bench/plane", "net", "the control plane is simulated on virtual time, without a socket"},
	{"bench/plane", "os", "the control plane is simulated on virtual time, without a disk"},
	{"bench/plane", "context", "the control plane is simulated without a goroutine"},
}

type listed struct {
	ImportPath string
	Imports    []string
}

func TestImportsGoDownOnly(t *testing.T) {
	for _, p := range list(t) {
		pkg := strings.TrimPrefix(strings.TrimPrefix(p.ImportPath, module), "/")
		floor, ok := floors[pkg]
		if agentFloors[pkg] > 0 {
			floor, ok = floors["agent"], true
		}
		if serverFloors[pkg] > 0 {
			floor, ok = floors["server"], true
		}
		if !ok {
			t.Errorf("package %q has no floor: add it to floors and to ARCHITECTURE.md", pkg)
			continue
		}
		for _, imp := range p.Imports {
			for _, f := range forbidden {
				if (f.pkg == pkg || f.pkg == "server" && serverFloors[pkg] > 0) && (imp == f.imported || strings.HasPrefix(imp, strings.TrimSuffix(f.imported, "/")+"/")) {
					if f.imported == "github.com/" && strings.HasPrefix(imp, module) {
						continue
					}
					t.Errorf("%s imports %s: %s", pkg, imp, f.reason)
				}
			}
			if !strings.HasPrefix(imp, module) {
				continue
			}
			other := strings.TrimPrefix(strings.TrimPrefix(imp, module), "/")
			if _, ok := exceptions[[2]string{pkg, other}]; ok {
				continue
			}
			if from, to := agentFloors[pkg], agentFloors[other]; from > 0 && to > 0 {
				if to >= from {
					t.Errorf("%s imports %s: imports within the agent go down only", pkg, other)
				}
			} else if part := serverFloors[other]; part > 0 && floor <= floors["server"] {
				if part >= serverFloors[pkg] {
					t.Errorf("%s imports %s: only the server and its higher parts may", pkg, other)
				}
			} else if floors[other] >= floor || to > 0 && floor <= floors["agent"] {
				t.Errorf("%s (floor %d) imports %s (floor %d): imports go down only", pkg, floor, other, floors[other])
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
		"--include=*.go", "--exclude=*_test.go", "raftfsm", "swarm", "server/control", "bench/plane", "agent/appstate", "internal/blame", "cmd/cli/view").CombinedOutput()
	if err == nil {
		t.Errorf("the pure cores read a clock:\n%s", out)
	} else if exit, ok := err.(*exec.ExitError); !ok || exit.ExitCode() != 1 {
		t.Fatalf("grep: %v\n%s", err, out)
	}
}

// An allowlist also excludes indirect I/O, locks and randomness.
func TestMachineCoreImportsOnlyPurePackages(t *testing.T) {
	core := []string{module + "/agent/appstate", module + "/internal/blame"}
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
	out, err := exec.Command("go", "list", "-json=ImportPath,Imports", "./...").Output()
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
