package fleet_test

import (
	"bytes"
	"errors"
	"fmt"
	"net/http"
	"net/http/httputil"
	"reflect"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/internal/testenv/bubble"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server/internal/servertest"
	"github.com/starlingdeploy/starling/server/routing/rpcapi"
)

// countingTransport adds up the bodies of requests and whole responses, by path.
type countingTransport struct {
	next  http.RoundTripper
	bytes map[string]int
}

func (c countingTransport) RoundTrip(req *http.Request) (*http.Response, error) {
	res, err := c.next.RoundTrip(req)
	if err != nil {
		return nil, err
	}
	text, err := httputil.DumpResponse(res, true)
	c.bytes[req.URL.Path] += int(req.ContentLength) + len(text)
	return res, err
}

// deploymentBytes returns what a server exchanges with a relay, a cache and another region for one new goal.
func deploymentBytes(t *testing.T, apps int) map[string]int {
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	b := servertest.NewBench(t, "us", servertest.WithCells(4), servertest.USCache)
	term, counted := b.Elect(), map[string]int{}
	client := func(n starling.Node) *rpc.Client {
		return &rpc.Client{HTTP: &http.Client{Transport: countingTransport{servertest.Direct{Handler: b.Server.RPC(), Caller: servertest.Identity(n)}, counted}}}
	}
	machine := servertest.Node("us", "m0", starling.RoleMachine)
	relay, cache, region := client(machine), client(servertest.USCache), client(servertest.EUServer)
	cell := b.Enlist(1)[0].Cell
	deploy := func(app string) {
		b.App(app, nil)
		b.Submit("d-"+app, app, b.Artifact(app))
	}
	exchangeLists := func(artifacts int) {
		b.Look(term)
		wants, err := cache.Wants(t.Context(), 0, 0)
		check(err)
		whole, err := servertest.ClientOf(b.Server, servertest.Node("us", "c2", starling.RoleCache)).Wants(t.Context(), 0, 0)
		check(err)
		if !reflect.DeepEqual(wants, whole) {
			t.Fatal("the patched want list differs from the whole one")
		}
		report := rpc.CacheReport{Name: servertest.USCache.Name}
		for _, w := range wants.Wants {
			report.Holds = append(report.Holds, rpc.CacheHold{Artifact: w.Artifact, Complete: true, Caches: []string{servertest.USCache.Name}})
		}
		check(cache.ReportCache(t.Context(), report))
		b.Run(term, 20, 1, func() bool { return len(b.FSM.View().PlacedAll()) == artifacts })
		batch, err := region.Mirror(t.Context(), b.FSM.View().Index(), 0, nil)
		check(err)
		if len(batch.Placed) != artifacts || !slices.Equal(batch.Placed, b.FSM.View().PlacedAll()) {
			t.Fatalf("the other region knows of %d artifacts, want %d", len(batch.Placed), artifacts)
		}
	}
	wholeFeed := func() rpc.FeedResponse {
		synctest.Wait()
		r, err := servertest.ClientOf(b.Server, machine).Feed(t.Context(), rpc.FeedCursor{Cell: cell}, 0)
		check(err)
		return r
	}
	for i := range apps {
		deploy(fmt.Sprint("app-", i))
	}
	exchangeLists(apps)
	b.Run(term, 20, 1, func() bool { return len(b.Look(term)) == 0 })
	b.Fed()
	before := wholeFeed()
	feed := servertest.FeedOf(t, before)
	if len(feed.Goals) != apps {
		t.Fatalf("%d goals, want %d", len(feed.Goals), apps)
	}

	clear(counted)
	deploy("app-1-new")
	exchangeLists(apps + 1)
	after := wholeFeed()
	r, err := relay.Feed(t.Context(), rpc.FeedCursor{Cell: cell, Index: feed.Index, Changes: true}, 0)
	if err != nil || r.Changes == nil {
		t.Fatalf("no changes: %v", err)
	}
	base, readErr := rpc.FeedLog{}.Read(before.Signed)
	log, applyErr := base.Apply(r.Changes)
	signed, err := log.Encode()
	if err = errors.Join(readErr, applyErr, err); err != nil || !bytes.Equal(signed, after.Signed) {
		t.Fatalf("the changes do not give the signed feed: %v", err)
	}
	return counted
}

func TestServerTrafficDoesNotGrowWithApps(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	var few, many map[string]int
	bubble.Test(t, func(t *testing.T) { few = deploymentBytes(t, 1) })
	bubble.Test(t, func(t *testing.T) { many = deploymentBytes(t, 2000) })
	for path, n := range many {
		t.Logf("%s: %d bytes beside one app, %d beside 2,000", path, few[path], n)
		if n > 2*few[path] {
			t.Errorf("%s: more than twice the bytes", path)
		}
	}
}

func TestCacheReportIsWholeAfterAChangeOfLeader(t *testing.T) {
	b := servertest.NewBench(t, "us", nil, servertest.USCache)
	cache := servertest.ClientOf(b.Server, servertest.USCache)
	report := rpc.CacheReport{Name: servertest.USCache.Name, Holds: []rpc.CacheHold{{Artifact: b.Artifact("a")}}}
	for range 2 {
		term := b.Elect()
		b.Look(term)
		for range 2 {
			err := cache.ReportCache(t.Context(), report)
			var status starling.CacheStatus
			status.Name = servertest.USCache.Name
			if term.State.Caches.Tell(&status, term.Now()); err != nil || status.Artifacts != 1 {
				t.Fatalf("the leader knows of %d artifacts: %v", status.Artifacts, err)
			}
		}
	}

	earlierRelease, holds := http.NewServeMux(), 0
	earlierRelease.HandleFunc(rpc.RouteCacheReport.Pattern, func(w http.ResponseWriter, r *http.Request) {
		var got rpc.CacheReport
		if err := rpcapi.Decode(r, &got); err != nil {
			t.Error(err)
		}
		holds += len(got.Holds)
		w.WriteHeader(http.StatusNoContent)
	})
	cache.HTTP.Transport = servertest.Direct{Handler: earlierRelease}
	for i := range 2 {
		if err := cache.ReportCache(t.Context(), report); err != nil || holds != i+1 {
			t.Fatalf("report %d to a leader of an earlier release: %d holds, %v", i, holds, err)
		}
	}
}
