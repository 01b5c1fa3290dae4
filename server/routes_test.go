package server_test

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server"
	"github.com/starlingdeploy/starling/server/internal/servertest"
	"github.com/starlingdeploy/starling/server/raft/raftnode"
	"github.com/starlingdeploy/starling/server/routing/rpcapi"
)

// call sends a request as a node and returns the status.
func call(s *server.Server, route, body string, as *starling.Node, header ...string) (int, string) {
	return callCtx(context.Background(), s, route, body, as, header...)
}

func callCtx(ctx context.Context, s *server.Server, route, body string, as *starling.Node, header ...string) (int, string) {
	method, path, _ := strings.Cut(route, " ")
	req := httptest.NewRequest(method, strings.Replace(path, "{id}", "d1", 1), strings.NewReader(body))
	if as != nil {
		ctx = starling.WithIdentity(ctx, servertest.Identity(*as))
	}
	req = req.WithContext(ctx)
	for _, h := range header {
		req.Header.Add(rpc.HeaderPeer, h)
	}
	rec := httptest.NewRecorder()
	s.RPC().ServeHTTP(rec, req)
	return rec.Code, rec.Body.String()
}

func TestWhoMayCallWhat(t *testing.T) {
	b := servertest.OneRegion(t, 1)
	b.App("web", nil)
	b.Elect()
	everybody := []*starling.Node{nil, &servertest.USServer, &servertest.USWorker, &servertest.USCache, &servertest.USMachine, &servertest.EUServer, &servertest.EUMachine, &servertest.EUWorker}
	tests := []struct {
		route, body string
		may         []*starling.Node
	}{
		{rpc.RouteStatus.Pattern, "", everybody[1:]},
		{rpc.RouteCellReport.Pattern, `{"relay":{"name":"m0"}}`, []*starling.Node{&servertest.USMachine}},
		{rpc.RouteWants.Pattern, "", []*starling.Node{&servertest.USCache}},
		{rpc.RouteCacheReport.Pattern, `{"name":"c1"}`, []*starling.Node{&servertest.USCache}},
		{rpc.RouteLease.Pattern, "{}", []*starling.Node{&servertest.USWorker}},
		{rpc.RouteHeartbeat.Pattern, "{}", []*starling.Node{&servertest.USWorker}},
		{rpc.RouteJobLog.Pattern, "{}", []*starling.Node{&servertest.USWorker}},
		{rpc.RouteComplete.Pattern, "{}", []*starling.Node{&servertest.USWorker}},
		{rpc.RouteFail.Pattern, "{}", []*starling.Node{&servertest.USWorker}},
		{rpc.RouteHookLease.Pattern, "{}", []*starling.Node{&servertest.USWorker}},
		{rpc.RouteHookGrant.Pattern, `{"worker":"w9"}`, []*starling.Node{&servertest.USServer, &servertest.EUServer}},
		{rpc.RouteHookHeartbeat.Pattern, "{}", []*starling.Node{&servertest.USWorker, &servertest.EUServer}},
		{rpc.RouteHookLog.Pattern, "{}", []*starling.Node{&servertest.USWorker, &servertest.EUServer}},
		{rpc.RouteHookEnd.Pattern, "{}", []*starling.Node{&servertest.USWorker, &servertest.EUServer}},
		{rpc.RoutePush.Pattern, "{}", []*starling.Node{&servertest.USServer, &servertest.EUServer}},
		{rpc.RouteMirror.Pattern, "", []*starling.Node{&servertest.USServer, &servertest.EUServer}},
		{rpc.RouteAccount.Pattern + "?machine=m0", "", []*starling.Node{&servertest.USServer, &servertest.EUServer}},
		{rpc.RouteRegionReports.Pattern, "[]", []*starling.Node{&servertest.USServer, &servertest.EUServer}},
		{rpc.RouteProgress.Pattern, "", []*starling.Node{&servertest.USServer, &servertest.EUServer}},
	}
	for _, tt := range tests {
		for _, who := range everybody {
			may := false
			for _, m := range tt.may {
				may = may || m == who
			}
			code, body := call(b.Server, tt.route, tt.body, who)
			if got := code != http.StatusForbidden; got != may {
				t.Errorf("%s as %+v: status %d (%s), may call: %t", tt.route, who, code, body, may)
			}
		}
	}
}

func TestNobodySpeaksForOthers(t *testing.T) {
	b := servertest.OneRegion(t, 2)
	b.App("web", nil)
	b.Submit("d1", "web", starling.Digest{})
	b.Elect()
	w1 := servertest.ClientOf(b.Server, servertest.USWorker)
	job, err := w1.Lease(t.Context(), rpc.LeaseRequest{})
	if err != nil || job == nil {
		t.Fatal(job, err)
	}
	other := servertest.Node("us", "w10", starling.RoleWorker)
	peer := func(n starling.Node, cluster string) string {
		id := servertest.Identity(n)
		id.Cluster = cluster
		j, _ := json.Marshal(id)
		return string(j)
	}
	lease, _ := json.Marshal(rpc.HeartbeatRequest{Lease: job.Lease})
	tests := []struct {
		name, route, body string
		as                starling.Node
		header            []string
		status            int
	}{
		{"a machine for another", rpc.RouteCellReport.Pattern, `{"relay":{"name":"m1"}}`, servertest.USMachine, nil, 400},
		{"a cache for another", rpc.RouteCacheReport.Pattern, `{"name":"c2"}`, servertest.USCache, nil, 403},
		{"a region for another", rpc.RouteRegionReports.Pattern, `[{"region":"us"}]`, servertest.EUServer, nil, 403},
		{"a worker with another's lease", rpc.RouteHeartbeat.Pattern, string(lease), other, nil, 403},
		{"the worker itself", rpc.RouteHeartbeat.Pattern, string(lease), servertest.USWorker, nil, 204},
		{"a worker that claims to pass on", rpc.RouteHeartbeat.Pattern, string(lease), other, []string{peer(servertest.USWorker, "test")}, 403},
		{"a foreign server that claims to pass on", rpc.RouteHeartbeat.Pattern, string(lease), servertest.EUServer, []string{peer(servertest.USWorker, "test")}, 403},
		{"a server that passes on", rpc.RouteHeartbeat.Pattern, string(lease), servertest.USServer, []string{peer(servertest.USWorker, "test")}, 204},
		{"a server with another cluster's peer", rpc.RouteHeartbeat.Pattern, string(lease), servertest.USServer, []string{peer(servertest.USWorker, "evil")}, 400},
		{"a server with two peers", rpc.RouteHeartbeat.Pattern, string(lease), servertest.USServer, []string{peer(servertest.USWorker, "test"), peer(servertest.USWorker, "test")}, 400},
		{"a server with nonsense", rpc.RouteHeartbeat.Pattern, string(lease), servertest.USServer, []string{"{"}, 400},
		{"a server with a long peer", rpc.RouteHeartbeat.Pattern, string(lease), servertest.USServer, []string{strings.Repeat(" ", rpcapi.MaxPeerHeaderBytes) + peer(servertest.USWorker, "test")}, 400},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			if code, body := call(b.Server, tt.route, tt.body, &tt.as, tt.header...); code != tt.status {
				t.Errorf("status %d (%s), want %d", code, body, tt.status)
			}
		})
	}
}

func TestBadRequests(t *testing.T) {
	b := servertest.OneRegion(t, 1)
	b.Elect()
	long := `{"relay":{"name":"m0"},"apps":[` + strings.Repeat(`{"app":"a"},`, rpc.MaxReports) + `{"app":"a"}]}`
	log, _ := json.Marshal(rpc.LogRequest{Data: make([]byte, rpc.MaxLogPostBytes+1)})
	for _, tt := range []struct {
		route, body string
		as          starling.Node
	}{
		{rpc.RouteLease.Pattern, "{", servertest.USWorker},
		{rpc.RouteLease.Pattern, `{"slot":-1}`, servertest.USWorker},
		{rpc.RouteLease.Pattern, strings.Repeat(" ", rpc.MaxBodyBytes+1), servertest.USWorker},
		{rpc.RouteCellReport.Pattern, long, servertest.USMachine},
		{rpc.RouteJobLog.Pattern, string(log), servertest.USWorker},
		{rpc.RouteRegionReports.Pattern, `[{"region":"eu","counts":{"failed":-1}}]`, servertest.EUServer},
		{strings.Replace(rpc.RouteFeed.Pattern, "feed", "feed?index=x", 1), "", servertest.USMachine},
		{strings.Replace(rpc.RouteWants.Pattern, "wants", "wants?wait=1y", 1), "", servertest.USCache},
	} {
		if code, body := call(b.Server, tt.route, tt.body, &tt.as); code != http.StatusBadRequest {
			t.Errorf("%s %.40s: status %d (%.100s), want 400", tt.route, tt.body, code, body)
		}
	}
}

func TestJobProtocol(t *testing.T) {
	b := servertest.OneRegion(t, 0)
	b.App("web", nil)
	b.Submit("d1", "web", starling.Digest{})
	b.Elect()
	ctx := t.Context()
	w1 := servertest.ClientOf(b.Server, servertest.USWorker)
	job, err := w1.Lease(ctx, rpc.LeaseRequest{})
	if err != nil || job == nil || job.Deployment != "d1" || job.Lease == 0 || job.BuildKey == "" {
		t.Fatalf("job %+v, %v", job, err)
	}
	writes := b.Raft.Written(raftfsm.TypeJobLease)
	if again, err := w1.Lease(ctx, rpc.LeaseRequest{Slot: 1, Holding: []string{"d1"}}); err != nil || again != nil {
		t.Fatalf("a second job: %+v, %v", again, err)
	}
	if n := b.Raft.Written(raftfsm.TypeJobLease); n != writes {
		t.Error("an idle question cost a log entry")
	}

	// The log: what is new is taken, gaps are asked for, repeats are dropped.
	next, err := w1.JobLog(ctx, "d1", rpc.LogRequest{Lease: job.Lease, Data: []byte("hello ")})
	if err != nil || next != 6 {
		t.Fatal(next, err)
	}
	if next, err = w1.JobLog(ctx, "d1", rpc.LogRequest{Lease: job.Lease, Offset: 10, Data: []byte("gap")}); err != nil || next != 6 {
		t.Fatal(next, err)
	}
	if next, err = w1.JobLog(ctx, "d1", rpc.LogRequest{Lease: job.Lease, Offset: 3, Data: []byte("lo world")}); err != nil || next != 11 {
		t.Fatal(next, err)
	}
	part, err := b.Server.Jobs.BuildLog(ctx, "d1", 0)
	if err != nil || string(part.Data) != "hello world" || part.Next != 11 || part.Done {
		t.Fatalf("log %+v, %v", part, err)
	}

	// A worker that forgot its job gets it again, under a new lease.
	again, err := w1.Lease(ctx, rpc.LeaseRequest{})
	if err != nil || again == nil || again.Lease == job.Lease || again.Attempt != 2 {
		t.Fatalf("after a restart: %+v, %v", again, err)
	}
	if err := w1.Heartbeat(ctx, "d1", rpc.HeartbeatRequest{Lease: job.Lease}); !errors.Is(err, starling.ErrFenced) {
		t.Errorf("heartbeat with the old lease: %v", err)
	}
	if next, err = w1.JobLog(ctx, "d1", rpc.LogRequest{Lease: again.Lease, Data: []byte("second")}); err != nil || next != 6 {
		t.Fatal(next, err)
	}
	full := "hello world\n--- attempt 2 ---\nsecond"
	if part, err = b.Server.Jobs.BuildLog(ctx, "d1", 0); err != nil || string(part.Data) != full {
		t.Fatalf("log %q, %v", part.Data, err)
	}

	// Completing twice is one completion; with the old lease it is none.
	art := starling.Artifact{Digest: starling.DigestOf([]byte("out")), Bytes: 5, Files: 1, Chunks: 1, Region: "mars"}
	if err := w1.Complete(ctx, "d1", rpc.CompleteRequest{Lease: job.Lease, Artifact: art}); !errors.Is(err, starling.ErrFenced) {
		t.Errorf("completing with the old lease: %v", err)
	}
	logData := []byte("second, from the caches")
	_ = b.Blobs.Put(ctx, starling.DigestOf(logData), logData)
	complete := func() error {
		return w1.Complete(ctx, "d1", rpc.CompleteRequest{Lease: again.Lease, Artifact: art, Log: starling.DigestOf(logData)})
	}

	// Nor does a result count whose manifest the caches do not have.
	if err := complete(); !starling.IsInvalid(err) {
		t.Errorf("completing without a manifest: %v", err)
	}
	b.Blobs.Built("out")
	b.Blobs.Away = errors.New("no cache answers")
	if err := complete(); !errors.Is(err, starling.ErrUnavailable) {
		t.Errorf("completing while the caches are away: %v", err)
	}
	servertest.WantPhase(t, b.Deployment("d1"), starling.PhaseBuilding)
	b.Blobs.Away = nil
	for range 2 {
		if err := complete(); err != nil {
			t.Fatal(err)
		}
		b.Blobs.Away = errors.New("a retry needs no cache")
	}
	b.Blobs.Away = nil
	servertest.WantPhase(t, b.Deployment("d1"), starling.PhaseReplicating)
	if a, ok := b.Server.Artifacts.Artifact(art.Digest); !ok || a.Region != "us" || a.App != "web" {
		t.Errorf("artifact %+v", a)
	}
	if part, err = b.Server.Jobs.BuildLog(ctx, "d1", 0); err != nil || string(part.Data) != full || !part.Done {
		t.Fatalf("log at the end %+v, %v", part, err)
	}
	b.Elect() // the next leader has no memory of it
	if part, err = b.Server.Jobs.BuildLog(ctx, "d1", 8); err != nil || string(part.Data) != string(logData[8:]) || !part.Done {
		t.Fatalf("log from the caches %+v, %v", part, err)
	}
}

func TestCancelFencesTheWorker(t *testing.T) {
	b := servertest.OneRegion(t, 0)
	b.App("web", nil)
	b.Submit("d1", "web", starling.Digest{})
	b.Elect()
	w1 := servertest.ClientOf(b.Server, servertest.USWorker)
	job, err := w1.Lease(t.Context(), rpc.LeaseRequest{})
	if err != nil || job == nil {
		t.Fatal(job, err)
	}
	d, err := b.Server.Deploy.Act(t.Context(), "ann", "d1", starling.ActionCancel, starling.ActionOptions{})
	if err != nil || d.Phase != starling.PhaseCancelled || d.Reason != "cancelled by ann" {
		t.Fatal(d, err)
	}
	if err := w1.Heartbeat(t.Context(), "d1", rpc.HeartbeatRequest{Lease: job.Lease}); !errors.Is(err, starling.ErrFenced) {
		t.Errorf("heartbeat: %v", err)
	}
	if err := w1.Fail(t.Context(), "d1", rpc.FailRequest{Lease: job.Lease}); !errors.Is(err, starling.ErrFenced) {
		t.Errorf("fail: %v", err)
	}
	if part, err := b.Server.Jobs.BuildLog(t.Context(), "d1", 0); err != nil || !part.Done {
		t.Errorf("log of a cancelled build: %+v, %v", part, err)
	}
}

func TestOneJobGoesToOneOfManyWaiting(t *testing.T) {
	b := servertest.OneRegion(t, 0)
	b.App("web", nil)
	b.Elect()
	const workers = 20
	got := make(chan *rpc.Job, workers)
	for i := range workers {
		go func() {
			job, err := servertest.ClientOf(b.Server, servertest.USWorker).Lease(t.Context(), rpc.LeaseRequest{Slot: i, WaitMS: 300})
			if err != nil {
				t.Error(err)
			}
			got <- job
		}()
	}
	b.Submit("d1", "web", starling.Digest{})
	jobs := 0
	for range workers {
		if j := <-got; j != nil {
			jobs++
		}
	}
	if n := b.Raft.Written(raftfsm.TypeJobLease); jobs != 1 || n != 1 {
		t.Errorf("%d jobs, %d log entries; want one of each", jobs, n)
	}
}

func TestFollowersPassOn(t *testing.T) {
	w := servertest.NewWire()
	leader := servertest.OneRegion(t, 0)
	leader.App("web", nil)
	leader.Submit("d1", "web", starling.Digest{})
	leader.Elect()
	w.Serve(t, leader.Raft.Addr, leader.Server.RPC())

	self := servertest.Node("us", "s2", starling.RoleServer)
	follower := servertest.NewBench(t, "us", func(c *server.Config) {
		c.Name = self.Name
		c.DialControl = w.Dialer(servertest.Identity(self))
	}, self)
	follower.Raft.Name = self.Name
	follower.Raft.Follow(false, raftnode.Peer{Name: "s1", Addr: leader.Raft.Addr})
	defer follower.Server.Replica.Transport.CloseIdleConnections()

	w1 := servertest.ClientOf(follower.Server, servertest.USWorker)
	job, err := w1.Lease(t.Context(), rpc.LeaseRequest{})
	if err != nil || job == nil || job.Deployment != "d1" {
		t.Fatalf("job %+v, %v", job, err)
	}
	if err := w1.Heartbeat(t.Context(), "d1", rpc.HeartbeatRequest{Lease: job.Lease}); err != nil {
		t.Fatal(err)
	}
	if err := servertest.ClientOf(follower.Server, servertest.Node("us", "w2", starling.RoleWorker)).Heartbeat(t.Context(), "d1", rpc.HeartbeatRequest{Lease: job.Lease}); !errors.Is(err, starling.ErrForbidden) {
		t.Errorf("another worker through the follower: %v", err)
	}
	st, err := w1.Status(t.Context())
	if err != nil || st.Name != "s2" || st.IsLeader || st.Leader != leader.Raft.Addr {
		t.Errorf("status %+v, %v", st, err)
	}

	// Two followers that take each other for the leader must not pass on in circles.
	leader.Server.Replica.SetTerm(nil)
	leader.Raft.Follow(false, raftnode.Peer{Name: "s2", Addr: "nowhere"})
	err = w1.Heartbeat(t.Context(), "d1", rpc.HeartbeatRequest{Lease: job.Lease})
	if !errors.Is(err, starling.ErrNotLeader) {
		t.Errorf("without a leader: %v", err)
	}
	w.Cut(leader.Raft.Addr)
	if err = w1.Heartbeat(t.Context(), "d1", rpc.HeartbeatRequest{Lease: job.Lease}); !errors.Is(err, starling.ErrUnavailable) {
		t.Errorf("with the leader cut off: %v", err)
	}
}

// No bytes from a peer may bring a server down or make it answer "internal".
func FuzzRoutes(f *testing.F) {
	b := servertest.OneRegion(f, 1)
	b.App("web", nil)
	b.Submit("d1", "web", starling.Digest{})
	term := b.Elect()
	b.Look(term)
	routes := []struct {
		route string
		as    starling.Node
	}{
		{rpc.RouteLease.Pattern, servertest.USWorker}, {rpc.RouteHeartbeat.Pattern, servertest.USWorker}, {rpc.RouteJobLog.Pattern, servertest.USWorker},
		{rpc.RouteComplete.Pattern, servertest.USWorker}, {rpc.RouteFail.Pattern, servertest.USWorker}, {rpc.RouteCellReport.Pattern, servertest.USMachine},
		{rpc.RouteCacheReport.Pattern, servertest.USCache}, {rpc.RouteRegionReports.Pattern, servertest.EUServer}, {rpc.RouteHeartbeat.Pattern, servertest.USServer},
	}
	f.Add(0, []byte(`{"slot":1}`), "")
	f.Add(2, []byte(`{"lease":3,"offset":-1,"data":"aGk="}`), "")
	f.Add(3, []byte(`{"lease":3,"artifact":{"digest":"sha256:00"}}`), "")
	f.Add(5, []byte(`{"relay":{"name":"m0"},"cell":"c1","alive":"AQ==","apps":[{"app":"web","counts":{"target":1}}]}`), "")
	f.Add(6, []byte(`{"name":"c1","holds":[{"chunks_done":-5,"caches":["c1"]}]}`), "")
	f.Add(7, []byte(`[{"region":"eu","app":"web","counts":{"samples":[{"reason":"x"}]}}]`), "")
	f.Add(8, []byte(`{}`), `{"Cluster":"test","Region":"us","Name":"w1","Roles":["worker"]}`)
	hurry, cancel := context.WithCancel(context.Background())
	cancel() // no long poll waits
	f.Fuzz(func(t *testing.T, which int, body []byte, peer string) {
		r := routes[((which%len(routes))+len(routes))%len(routes)]
		var header []string
		if peer != "" {
			header = append(header, peer)
		}
		if code, text := callCtx(hurry, b.Server, r.route, string(body), &r.as, header...); code >= 500 && code != http.StatusServiceUnavailable {
			t.Errorf("%s: status %d: %s", r.route, code, text)
		}
		if err := term.ProposeAll(t.Context(), term.State.Decide(b.FSM.View(), term.Now())); err != nil {
			t.Fatal(err)
		}
	})
}
