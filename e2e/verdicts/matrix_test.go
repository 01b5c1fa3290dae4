package verdicts

import (
	"flag"
	"fmt"
	"regexp"
	"slices"
	"testing"
)

var (
	binary   = flag.String("binary", "", "absolute `path` of starling; without it the matrix is skipped")
	programs = flag.String("programs", "../../bin/switching-programs", "`path` of the gRPC server")
	only     = flag.String("only", "", "run only the scenarios whose name matches this `expression`, such as hotfix-busy-node")
	rotate   = flag.Bool("rotate", false, "run each cell with one server, in rotation, instead of all three")
	repeats  = flag.Int("repeats", 1, "how often to run each cell")
	seed     = flag.Uint64("seed", 1, "seed of the visitors' arrivals and paths")
)

type server string

const (
	node     server = "node"
	gunicorn server = "gunicorn"
	grpc     server = "grpc"
)

var servers = []server{node, gunicorn, grpc}

// evidence is how much traffic there is to observe. Each level includes the lower ones.
type evidence int

const (
	noRequests evidence = iota
	probes
	fewVisitors
	manyVisitors
)

type traffic struct {
	name      string
	gives     evidence
	perSecond float64 // visitors
	changing  bool
}

var traffics = []traffic{
	{name: "busy", gives: manyVisitors, perSecond: 20},
	{name: "few", gives: fewVisitors, perSecond: 0.5},
	{name: "probes", gives: probes},
	{name: "none", gives: noRequests},
	{name: "mix", gives: manyVisitors, perSecond: 20, changing: true},
}

type verdict string

const (
	kept      verdict = "kept"
	reverted  verdict = "reverted"
	either    verdict = "either"    // only as an expectation: no observer can decide
	unsettled verdict = "unsettled" // only as a result: the machines disagree or do not answer
)

type release struct {
	name            string
	previous, fault fault
	ms              int // the previous release takes usualMS
	want            verdict
	needs           evidence // for that verdict
}

var releases = []release{
	{name: "same", ms: usualMS, want: kept},
	{name: "faster", ms: usualMS / 4, want: kept},
	{name: "warming", fault: warmsSlowly, ms: usualMS, want: kept},
	{name: "hotfix", previous: answers500, ms: usualMS, want: kept},
	{name: "fix404", previous: answers404, ms: usualMS, want: kept},
	{name: "5xx", fault: answers500, ms: usualMS, want: reverted, needs: fewVisitors},
	{name: "404", fault: answers404, ms: usualMS, want: reverted, needs: fewVisitors},
	{name: "slow", ms: 4 * usualMS, want: reverted, needs: manyVisitors},
	{name: "crash", fault: crashesLate, ms: usualMS, want: reverted},
	{name: "dropped", fault: refusesBalancer, ms: usualMS, want: reverted, needs: probes},
}

// scenario is one run of a cell, which is a release under a kind of traffic.
type scenario struct {
	name       string
	release    release
	traffic    traffic
	server     server
	healthPath string
}

func (s scenario) want() verdict {
	if s.traffic.gives < s.release.needs {
		return either
	}
	return s.release.want
}

// scenarios returns one repetition of the matrix. Servers and health paths alternate between cells and repetitions.
func scenarios(repeat int) (all []scenario) {
	for i, r := range releases {
		for j, tr := range traffics {
			for k, srv := range servers {
				turn := i + j + repeat
				if *rotate && k != turn%len(servers) {
					continue
				}
				healthPath := []string{"/healthz", "/"}[(turn+k)%2]
				if srv == grpc {
					healthPath = "/grpc.health.v1.Health/Check"
				}
				all = append(all, scenario{fmt.Sprintf("%s-%s-%s-%d", r.name, tr.name, srv, repeat+1), r, tr, srv, healthPath})
			}
		}
	}
	return all
}

// TestVerdicts runs as many scenarios at once as -parallel allows.
func TestVerdicts(t *testing.T) {
	if *binary == "" {
		t.Skip("run it with `make verdicts`")
	}
	selected, err := regexp.Compile(*only)
	must(t, err)
	var results []*result
	for repeat := range *repeats {
		for _, s := range slices.DeleteFunc(scenarios(repeat), func(s scenario) bool { return !selected.MatchString(s.name) }) {
			results = append(results, &result{scenario: s, got: unsettled, reason: "the scenario did not finish"})
		}
	}
	if len(results) == 0 {
		t.Fatalf("no scenario matches %q", *only)
	}
	c := startCluster(t)
	t.Run("scenario", func(t *testing.T) {
		for _, r := range results {
			t.Run(r.name, func(t *testing.T) {
				t.Parallel()
				*r = c.run(t, r.scenario)
				t.Log(r)
			})
		}
	})
	fmt.Println(report(results))
	must(t, checkLimits(results))
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
