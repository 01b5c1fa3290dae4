package e2e

import (
	"encoding/json"
	"encoding/pem"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/devcluster"
	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
)

type receivedSpan struct {
	TraceID, SpanID, ParentSpanID, Name string
	StartTimeUnixNano, EndTimeUnixNano  int64 `json:",string"`
	Status                              struct{ Code int }
	service                             string
}

// otlpReceiver takes OTLP/HTTP in JSON.
type otlpReceiver struct {
	mu    sync.Mutex
	spans map[string]receivedSpan // by ID
}

func (o *otlpReceiver) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var req struct {
		ResourceSpans []struct {
			Resource struct {
				Attributes []struct{ Value struct{ StringValue string } }
			}
			ScopeSpans []struct{ Spans []receivedSpan }
		}
	}
	if r.URL.Path != "/v1/traces" || r.Header.Get("Content-Type") != "application/json" || r.Header.Get("Tenant") != "shop" || json.NewDecoder(r.Body).Decode(&req) != nil {
		w.WriteHeader(http.StatusBadRequest)
		return
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, of := range req.ResourceSpans {
		for _, s := range of.ScopeSpans[0].Spans {
			s.service = of.Resource.Attributes[0].Value.StringValue
			o.spans[s.SpanID] = s
		}
	}
}

// trace lists the spans of a trace that lie in time as "service: parent > name", with ! behind those that failed.
func (o *otlpReceiver) trace(id string, after time.Time) (lines []string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, s := range o.spans {
		if s.TraceID == id && slices.IsSorted([]int64{after.UnixNano(), s.StartTimeUnixNano, s.EndTimeUnixNano, time.Now().UnixNano()}) {
			lines = append(lines, fmt.Sprintf("%s: %s > %s%s", s.service, o.spans[s.ParentSpanID].Name, s.Name, strings.Repeat("!", s.Status.Code/2)))
		}
	}
	return lines
}

func TestDeploymentIsOneTrace(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	doc := readManualOf(t, "operate.md", "Traces")
	page, err := os.ReadFile("../docs/operate.md")
	if err != nil {
		t.Fatal(err)
	}
	received, began := &otlpReceiver{spans: map[string]receivedSpan{}}, time.Now()
	collector := httptest.NewTLSServer(received)
	t.Cleanup(collector.Close)
	ca := testenv.WriteFile(t, "ca.pem", string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: collector.Certificate().Raw})))
	block := strings.Replace(string(regexp.MustCompile(`(?s)traces \{.*?\}\n`).Find(page)), `"http://collector.example:4318"`,
		fmt.Sprintf("%q\nca = %q\nheaders = { Tenant = \"shop\" }", collector.URL, ca), 1)
	if !strings.Contains(block, collector.URL) {
		t.Fatalf("the document has another block: %s", block)
	}

	c := asProcesses(t, devcluster.Size{Regions: 1, Servers: 1, Caches: 1, Workers: 1, Machines: 1})
	api, r := c.apis["r1"], newRepo(t)
	for _, p := range c.w.Procs {
		c.awaitLog(p, "msg=running")
		editAgentFile(t, p, "", block)
		testenv.WantLines(t, doc.run(reloadLine, usualAgentFile, p.Config), "taken: traces.ca, traces.endpoint, traces.headers")
	}
	has := func(d *starling.Deployment, want ...string) {
		t.Helper()
		id, _ := sh(t, string(regexp.MustCompile(`printf .*`).Find(page)), "DEPLOYMENT="+d.ID)
		c.eventually(time.Minute, func() error {
			got := received.trace(strings.TrimSpace(id), began)
			for _, line := range want {
				if !slices.Contains(got, "starling-"+line) {
					return fmt.Errorf("no %q among %q", line, got)
				}
			}
			return nil
		})
	}
	c.apply(api, r.app("traced", func(a *starling.App) { a.Deploy.Health = nil }))
	// A machine reports no state until it has set up a new app, which may take longer than the first download.
	c.deploy(api, "traced", r.commit(release("v0", true)), starling.PhaseSucceeded)
	good := c.deploy(api, "traced", r.commit(release("v1", true)), starling.PhaseSucceeded)
	c.apply(api, r.app("traced", func(a *starling.App) { a.Build.Command = []string{"false"} }))
	bad := c.deploy(api, "traced", r.commit(release("v2", true)), starling.PhaseFailed)
	has(good, "server:  > deploy traced", "server: deploy traced > building", "server: deploy traced > rolling_out",
		"worker: deploy traced > build", "worker: build > checkout", "worker: build > command", "worker: build > upload",
		"cache: deploy traced > replicate", "machine: deploy traced > machine", "machine: machine > fetching", "machine: machine > activating")
	has(bad, "server:  > deploy traced!", "worker: build > checkout", "worker: build > command!")
}
