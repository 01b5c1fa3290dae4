package cell

import (
	"encoding/json"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/internal/testenv/bubble"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// FuzzHandler has a member say anything to its speaker, which then counts it and tells the leader.
func FuzzHandler(f *testing.F) {
	routes := []string{rpc.RouteCellReports, rpc.RouteCellFeed, rpc.RouteCellMachine, rpc.RouteCellServing, rpc.RouteCellPull}
	report, err := json.Marshal([]starling.MachineReport{{
		Node: "SELF", App: "web", Generation: goalOf("web", 1).Generation, State: starling.MachineFailed, Reason: "x", ChunksTotal: 2, FetchMS: 9,
		Distrusted: []starling.Distrust{{Node: "m1"}}, Serves: &starling.Serving{},
	}})
	if err != nil {
		f.Fatal(err)
	}
	f.Add("index=12&version=1&cell=c1&reign=s1/1&name=m1&app=web", string(report))
	f.Fuzz(func(t *testing.T, query, body string) {
		bubble.Test(t, func(t *testing.T) {
			w := newWorld(t)
			defer w.close()
			all, _ := rollout(w, "c1", 2)
			id := starling.Identity{Region: "us", Name: all[0].node.Name, Roles: starling.Roles}
			h := w.speaker("c1").Handler()
			for _, route := range routes {
				method, path, _ := strings.Cut(route, " ")
				req := httptest.NewRequestWithContext(starling.WithIdentity(t.Context(), id), method, path, strings.NewReader(strings.ReplaceAll(body, "SELF", id.Name)))
				req.URL.RawQuery = query
				res := httptest.NewRecorder()
				if h.ServeHTTP(res, req); res.Code == http.StatusInternalServerError {
					t.Errorf("%s: %s", route, res.Body)
				}
			}
			time.Sleep(stateWithin)
		})
	})
}

// credulous takes every signature, so that what is signed gets read.
type credulous struct{}

func (credulous) SignText(string, []byte) []byte { return nil }
func (credulous) Chain() [][]byte                { return nil }
func (credulous) VerifyText(string, []byte, []byte, [][]byte, time.Time) (starling.Identity, error) {
	return starling.Identity{Region: "us", Name: "m1", Roles: starling.Roles}, nil
}

// FuzzMessages is what members pass on: feeds, questions for secrets and their answers, words, and problems.
func FuzzMessages(f *testing.F) {
	ask, read, err := AskSecrets("us", "m1", rpc.SecretVersions{App: "web"}, credulous{})
	if err != nil {
		f.Fatal(err)
	}
	for _, s := range []string{string(ask.Payload), `{"region":"us","goals":[{"app":"web"}]}`, "1f.2.1", `{"kind":"unavailable","retry_after_ms":5}`} {
		f.Add([]byte(s))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		signed, err := json.Marshal(rpc.SignedFeed{Payload: b})
		if err != nil {
			t.Fatal(err)
		}
		for _, text := range [][]byte{b, signed} {
			if feed, err := OpenFeed(text, "us", credulous{}, time.Time{}); err == nil && feed.Region != "us" {
				t.Errorf("a feed of %q", feed.Region)
			}
		}
		if who, want, err := OpenAsk(rpc.SignedText{Payload: b}, "us", credulous{}, time.Time{}); err == nil {
			_, _ = TellSecrets(who.Name, &want, nil, credulous{}) // its key may be none
		}
		if values, err := read(rpc.SignedText{Payload: b}, credulous{}, time.Time{}); err == nil {
			t.Errorf("secrets that nobody has sealed: %q", values)
		}
		if w := ParseWord(string(b)); ParseWord(w.String()) != w {
			t.Errorf("%+v reads back as another word", w)
		}
		refuse := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { http.Error(w, string(b), http.StatusServiceUnavailable) })
		_, err = (&rpc.Client{HTTP: &http.Client{Transport: inProcess{h: refuse}}}).CellFeed(t.Context(), rpc.FeedCursor{})
		if busy, ok := errors.AsType[*starling.BusyError](err); err == nil || ok && (busy.After < 0 || busy.After > rpc.MaxRetryAfter) {
			t.Errorf("a refusal reads as %v", err)
		}
	})
}
