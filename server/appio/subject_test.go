package appio_test

import (
	"errors"
	"net/http"
	"net/url"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/internal/testenv/bubble"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/internal/servertest"
)

// recreate deletes web and deploys another app of that name as "new". It returns a goal of the deleted app.
func recreate(b *servertest.Bench) *starling.Goal {
	b.T.Helper()
	term := b.Server.Replica.LeaderTerm()
	old, _ := b.FSM.View().Goal("web")
	b.Clock.Advance(time.Second)
	b.Must(raftfsm.TypeSubmit, raftfsm.Submit{ID: "delete", App: "web", Order: starling.OrderDelete, Force: true})
	b.Run(term, time.Minute, time.Second, func() bool { return b.Deployment("delete").Phase.Terminal() })
	servertest.WantPhase(b.T, b.Deployment("delete"), starling.PhaseSucceeded)
	b.Clock.Advance(time.Second)
	b.App("web", func(a *starling.App) { a.ID = "a-new" })
	b.Submit("new", "web", b.Artifact("new"))
	b.Look(term)
	return old
}

func TestOldAgentsDoNotServeADeletedApp(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		var runs atomic.Pointer[string]
		var asked atomic.Pointer[url.Values]
		b := servertest.AppWorld(t, 1, func(w http.ResponseWriter, r *http.Request) {
			var line any = rpc.OutputPart{Text: "text\n"}
			if r.Method+" "+r.URL.Path == rpc.RouteMachineApp {
				line = rpc.AppState{Deployment: *runs.Load(), Well: true}
			}
			asked.Store(new(r.URL.Query()))
			if err := rpc.WriteLines(w).Write(line); err != nil {
				t.Log(err)
			}
		})
		q, apps := starling.OutputQuery{App: "web", Machine: "m00"}, b.Server.AppIO
		read, err := apps.AppOutput(t.Context(), q)
		if err != nil {
			t.Fatal(err)
		}
		runs.Store(&recreate(b).Deployment)
		discard := func(starling.Output) error { return nil }
		if err := read(discard); !errors.Is(err, starling.ErrConflict) {
			t.Errorf("a stream that was opened for the deleted app: %v", err)
		}
		if _, err := apps.AppOutput(t.Context(), q); !errors.Is(err, starling.ErrNotFound) {
			t.Errorf("logs: %v", err)
		}
		if _, err := apps.RunBeside(t.Context(), "ann", "web", starling.RunRequest{Command: []string{"ls"}}, nil); !errors.Is(err, starling.ErrNotFound) {
			t.Errorf("run: %v", err)
		}

		runs.Store(new("new"))
		if read, err = apps.AppOutput(t.Context(), q); err != nil {
			t.Fatal(err)
		}
		since := strconv.FormatInt(b.FSM.View().DeletedAt("web").Unix(), 10)
		if err, got := read(discard), asked.Load(); err != nil || got.Get("app_id") != "a-new" || !got.Has("app_deleted") || got.Get("since") != since {
			t.Errorf("%v, %v", got, err)
		}
		stale := starling.RunRequest{Command: []string{"ls"}, AuthorizedFor: &starling.AppIdentity{}}
		if _, err := apps.RunBeside(t.Context(), "ann", "web", stale, nil); !errors.Is(err, starling.ErrConflict) {
			t.Errorf("a command that was authorized for the deleted app: %v", err)
		}
	})
}

func TestCrashOutputAndSecretsStayWithTheirApp(t *testing.T) {
	b := servertest.AppWorld(t, 1, http.NotFound)
	old, term := recreate(b), b.Server.Replica.LeaderTerm()
	now, _ := b.FSM.View().Goal("web")
	for generation, want := range map[starling.Generation]bool{old.Generation: false, now.Generation: true, now.Generation.Next().Next(): false} {
		told := []starling.Ailment{{App: "web", Generation: generation, Machines: 1, Samples: []starling.FailureSample{{Node: "m", Reason: "crash"}}}}
		term.State.Dirs.Learn(rpc.MirrorBatch{Directory: rpc.Directory{Region: "eu", Ailments: told}}, b.Clock.Now())
		if got := b.Server.Status.Ailments(); (len(got) > 0 && len(got[0].Samples) > 0) != want {
			t.Errorf("generation %s: %+v", generation, got)
		}
	}
	for id, want := range map[string]error{"": nil, "a-new": nil, "a-old": starling.ErrConflict} {
		if _, err := b.Server.Secrets.Open(&rpc.SecretVersions{App: "web", AppID: id}); !errors.Is(err, want) {
			t.Errorf("secrets of %q: %v", id, err)
		}
	}
}
