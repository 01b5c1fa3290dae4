package nodecmd

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestDrainWaitsUntilTheWorkerIsIdle(t *testing.T) {
	var busyAnswers atomic.Int32
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		worker := &starling.WorkerStatus{}
		var body any = starling.NodeDetail{Worker: worker}
		switch {
		case r.URL.Path == "/v1/regions":
			body = []starling.RegionStatus{{Name: "us"}}
		case r.Method == http.MethodPost:
			body = starling.Machine{Name: "w1", Standing: starling.StandingDraining, Worker: true}
			busyAnswers.Store(1)
		case busyAnswers.Add(-1) >= 0:
			worker.Jobs = []string{"d-1"}
		}
		w.Header().Set("Content-Type", "application/json")
		if err := json.NewEncoder(w).Encode(body); err != nil {
			t.Error(err)
		}
	}))
	defer srv.Close()
	for wait, want := range map[string]string{"0s": "busy with d-1", "1h": "is idle", "1ns": "starling cancel"} {
		var out strings.Builder
		cmd := nodeDrainCommand()
		cmd.SetOut(&out)
		cmd.SetErr(&out)
		cmd.SetArgs([]string{"w1", "--wait", wait, "--addr", srv.URL})
		err := cmd.ExecuteContext(t.Context())
		if text := out.String(); !strings.HasPrefix(text, "worker w1 is draining\n") || !strings.Contains(text, want) || (err != nil) != (wait == "1ns") {
			t.Errorf("--wait %s: %v\n%s", wait, err, text)
		}
	}
}

func TestDrainWarnsOfAnIngressThatDoesNotPoll(t *testing.T) {
	answers := map[string]any{
		"/v1/regions":        []starling.RegionStatus{{Name: "us"}},
		"/v1/nodes/m1/drain": starling.Machine{Name: "m1", Standing: starling.StandingDraining},
		"/v1/nodes/m1":       starling.NodeDetail{},
		"/v1/warnings":       []starling.Warning{{Kind: starling.WarningIngress, Text: "the ingress has not polled"}, {Text: "another"}},
	}
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		if err := json.NewEncoder(w).Encode(answers[r.URL.Path]); err != nil {
			t.Error(err)
		}
	}))
	defer srv.Close()
	var out strings.Builder
	cmd := nodeDrainCommand()
	cmd.SetOut(&out)
	cmd.SetErr(&out)
	cmd.SetArgs([]string{"m1", "--addr", srv.URL})
	if err := cmd.ExecuteContext(t.Context()); err != nil || out.String() != "machine m1 is draining\nwarning: the ingress has not polled\n" {
		t.Errorf("%v\n%s", err, &out)
	}
}
