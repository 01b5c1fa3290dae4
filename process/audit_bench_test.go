package process

import (
	"bytes"
	"crypto/rand"
	"fmt"
	"io"
	"os"
	"runtime"
	"slices"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/starlingdeploy/starling"
	"github.com/starlingdeploy/starling/audit"
	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/raftnode"
)

// TestAuditCost gives two regions of three servers, one with a trail, the same 100,000 changes by 1,000 people, and compares them.
func TestAuditCost(t *testing.T) {
	if os.Getenv("STARLING_MEASURE") == "" {
		t.Skip("takes minutes: set STARLING_MEASURE=1")
	}
	ok := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	var apps []string
	for i := range 100 {
		apps = append(apps, appName("app", i))
	}
	var apis [2]*client.Client
	var leaders [2]*rigServer
	for i := range leaders {
		r := newRig(t, 3, raftnode.Timing{})
		r.leader()
		r.apply(apps...)
		if i == 1 {
			_, err := r.leader().api().EnableAudit(t.Context(), starling.AuditRetention{})
			ok(err)
		}
		ok(changeOften(t, r.leader(), apps))
		leaders[i], apis[i] = r.leader(), r.leader().api()
	}
	begun := time.Now()
	lines, err := apis[1].ExportAudit(t.Context(), false)
	ok(err)
	defer lines.Close()
	v := audit.Verifier{Trust: leaders[1].credentials.Trust()}
	ok(v.Read("export", lines))
	spans, err := v.Finish()
	ok(err)
	t.Logf("%d entries in %d bytes, exported and verified in %s", spans[0].Last, leaders[1].control.AuditStatus().Bytes, time.Since(begun))

	var submit, save, size, heap [2][]float64
	for n := range 2000 { // in turns, so that both meet the same machine
		begun := time.Now()
		_, err := apis[n%2].Submit(t.Context(), starling.Submission{App: apps[n/2%len(apps)], SHA: someCommit()})
		ok(err)
		submit[n%2] = append(submit[n%2], time.Since(begun).Seconds()*1e3)
		time.Sleep(5 * time.Millisecond) // followers apply it
	}
	for n := range 6 {
		var b bytes.Buffer
		i, begun := n%2, time.Now()
		ok(leaders[i].fsm.View().WriteSnapshot(&b))
		save[i], size[i] = append(save[i], time.Since(begun).Seconds()*1e3), append(size[i], float64(b.Len())/1e6)
		fsm, before := raftfsm.New(leaders[i].credentials.Identity.Region), liveMB()
		ok(fsm.Restore(io.NopCloser(&b)))
		heap[i] = append(heap[i], liveMB()-before)
		runtime.KeepAlive([]any{fsm, &b})
	}
	tell := func(what string, of [2][]float64, percentile int) {
		at := func(all []float64) float64 { return slices.Sorted(slices.Values(all))[len(all)*percentile/100] }
		t.Logf("%s: %.2f without, %.2f with the trail: %.2f times", what, at(of[0]), at(of[1]), at(of[1])/at(of[0]))
	}
	tell("submission, median, ms", submit, 50)
	tell("submission, 99 %, ms", submit, 99)
	tell("snapshot, ms", save, 50)
	tell("snapshot, MB", size, 50)
	tell("state in memory, MB", heap, 50)
}

func someCommit() string { return starling.DigestOf([]byte(rand.Text())).Hex()[:40] }

func liveMB() float64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.GC() // pools take two
	runtime.ReadMemStats(&m)
	return float64(m.HeapAlloc) / 1e6
}

// changeOften submits 10,000 deployments, and does nine things to each.
func changeOften(t *testing.T, leader *rigServer, apps []string) error {
	var g errgroup.Group
	g.SetLimit(64)
	for n := range 10_000 {
		g.Go(func() error {
			who := fmt.Sprintf("person%d@example.com", n%1000)
			ctx := starling.WithAuditCall(t.Context(), &starling.AuditCall{AuditCaller: starling.AuditCaller{
				Person: who, Token: "t-" + rand.Text()[:16], Addr: fmt.Sprintf("10.0.%d.%d", n%4, n%250), Agent: "starling", Request: "POST /v1/deployments",
			}})
			d, _, err := leader.control.Submit(ctx, who, starling.Submission{App: apps[n%len(apps)], SHA: someCommit(), IdempotencyKey: rand.Text()})
			for _, act := range append(slices.Repeat([]starling.Action{starling.ActionPause, starling.ActionResume}, 4), starling.ActionCancel) {
				if err == nil {
					_, err = leader.control.Act(ctx, who, d.ID, act, starling.ActionOptions{})
				}
			}
			return err
		})
	}
	return g.Wait()
}
