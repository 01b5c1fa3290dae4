package node

import (
	"bytes"
	"crypto/rand"
	"fmt"
	"io"
	"os"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/audit"
	"github.com/starlingdeploy/starling/server/raft/raftnode"
)

// TestAuditCost compares two regions of three servers, of which one has a trail of 100,000 entries.
func TestAuditCost(t *testing.T) {
	if os.Getenv("STARLING_MEASURE") == "" {
		t.Skip("takes a minute: set STARLING_MEASURE=1")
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
			giveTrail(t, r.leader(), apps, ok)
		}
		leaders[i], apis[i] = r.leader(), r.leader().api()
	}
	begun := time.Now()
	export, err := leaders[1].control.Replica.Trail.ExportAudit(t.Context(), false)
	ok(err)
	lines, w := io.Pipe()
	go func() { w.CloseWithError(export(w)) }()
	defer lines.Close()
	v := audit.Verifier{Trust: leaders[1].credentials.Trust()}
	ok(v.Read("export", lines))
	spans, err := v.Finish()
	ok(err)
	t.Logf("%d entries in %d bytes, exported and verified in %s", spans[0].Last, leaders[1].control.Replica.Trail.AuditStatus().Bytes, time.Since(begun))

	var submit, save, size, heap [2][]float64
	for n := range 1000 { // in turns, so that both meet the same machine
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

// giveTrail gives a region the trail of 10,000 deployments by 1,000 people, with nine more changes to each, and nothing else of them.
func giveTrail(t *testing.T, leader *rigServer, apps []string, ok func(error)) {
	var before bytes.Buffer
	fsm := raftfsm.New(leader.credentials.Identity.Region)
	ok(leader.fsm.View().WriteSnapshot(&before))
	ok(fsm.Restore(io.NopCloser(bytes.NewReader(before.Bytes()))))
	apply := func(by *starling.AuditCaller, kind raftfsm.Type, payload any) {
		c, err := raftfsm.NewCommand(kind, time.Now(), "", payload)
		if ok(err); by != nil {
			c.By, c.Actor = by, "person:"+by.Person
		}
		data, err := raftfsm.Encode([]raftfsm.Command{c})
		ok(err)
		ok(fsm.Apply(&raft.Log{Index: fsm.View().Index() + 1, Data: data}).([]raftfsm.Result)[0].Err)
	}
	apply(nil, raftfsm.TypeAuditEnable, starling.AuditRetention{})
	for n := range 10_000 {
		id, by := "d-"+strings.ToLower(rand.Text()[:12]), &starling.AuditCaller{
			Person: fmt.Sprintf("p%d@example.com", n%1000), Token: "s-" + someCommit()[:16], Addr: fmt.Sprintf("10.0.%d.%d", n%4, n%250), Agent: "starling", Request: "POST /v1/deployments",
		}
		apply(by, raftfsm.TypeSubmit, raftfsm.Submit{ID: id, App: apps[n%len(apps)], SHA: someCommit(), IdempotencyKey: rand.Text()})
		for i := range 8 {
			apply(by, raftfsm.TypePause, raftfsm.Pause{ID: id, Paused: i%2 == 0})
		}
		apply(by, raftfsm.TypeFinish, raftfsm.Finish{ID: id, Phase: starling.PhaseCancelled, Reason: "cancelled by " + by.Person})
		if n%25 == 24 {
			b, err := audit.NextBlock(fsm.View(), leader.credentials, time.Now())
			ok(err)
			apply(nil, raftfsm.TypeAuditAppend, b)
		}
	}
	v, err := leader.fsm.View().Restored(&before, time.Now(), "")
	ok(err)
	v, err = v.WithTrailOf(fsm.View(), starling.AuditEntry{})
	ok(err)
	ok(leader.rig.leader().node().Restore(t.Context(), v.Index(), v.WriteSnapshot))
}
