package server_test

import (
	"context"
	"crypto/ed25519"
	"errors"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/internal/testenv/bubble"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server"
	"github.com/starlingdeploy/starling/server/fleet"
	"github.com/starlingdeploy/starling/server/internal/servertest"
	"github.com/starlingdeploy/starling/server/raft/archive"
)

// FuzzEveryRoute sends a query and a body to each internal route, and to that of enrolment, at a fresh leader.
func FuzzEveryRoute(f *testing.F) {
	f.Add(`index=1&wait=1s&app=web&name=m0&machine=m0&deployment=d1&cell=c1&echo={"floors":{}}`, `{"name":"m0","app":"web","deployment":"d1","lease":3}`)
	f.Add("", `{"name":"m0","zone":"a","tags":{"role":"web"},"csr":"AA==","token":"a.b.c.d","expiries":[{"kind":"node","name":"m0"}]}`)
	f.Add("", `{"app":"web","versions":{"A":1},"secret":"A","version":1,"before":"d1","payload":"e30=","hook":"pre.deployment","worker":"w1"}`)
	f.Fuzz(func(t *testing.T, query, body string) {
		bubble.Test(t, func(t *testing.T) {
			b := servertest.NewBench(t, "us", func(c *server.Config) {
				servertest.WithCells(4)(c)
				nowhere := func(context.Context, string) (net.Conn, error) { return nil, starling.ErrUnavailable }
				c.DialControl, c.DialCell, c.DialApp = nowhere, nowhere, nowhere
				c.Enrolment = &fleet.Enrolment{CA: func() []byte { return nil }, Sign: func(string, ed25519.PublicKey, time.Duration, time.Time) ([]byte, error) { return nil, nil }}
			})
			b.App("web", nil)
			b.Submit("d1", "web", starling.Digest{})
			term := b.Elect()
			ctx := starling.WithIdentity(t.Context(), starling.Identity{Cluster: "test", Region: "us", Name: "m0", Roles: starling.Roles})
			send := func(h http.Handler, route string) {
				method, path, _ := strings.Cut(route, " ")
				req, res := httptest.NewRequestWithContext(ctx, method, strings.Replace(path, "{id}", "d1", 1), strings.NewReader(body)), httptest.NewRecorder()
				req.URL.RawQuery = query
				if h.ServeHTTP(res, req); res.Code == http.StatusInternalServerError {
					t.Errorf("%s: %s", route, res.Body)
				}
			}
			send(b.Server.Fleet.EnrolHandler(), rpc.RouteEnrol.Pattern)
			for _, route := range b.Server.RouteTable() {
				send(b.Server.RPC(), route.Pattern)
			}
			b.Look(term)
		})
	})
}

// FuzzPacked is what is opened only after it has come with another region's state, or with a backup.
func FuzzPacked(f *testing.F) {
	s := servertest.NewBench(f, "us", func(c *server.Config) { c.SealKeys = servertest.SealedWith("k") }).Server
	sealed, err := s.Replica.Sealer.Seal("x", "value")
	if err != nil {
		f.Fatal(err)
	}
	segment, err := archive.Pack("us", []*starling.Deployment{{ID: "d1"}})
	if err != nil {
		f.Fatal(err)
	}
	f.Add(sealed)
	f.Add(segment.Data)
	f.Fuzz(func(t *testing.T, b []byte) {
		var value string
		if s.Replica.Sealer.Open("x", b, &value) == nil && b[0] == sealed[0] && value != "value" {
			t.Errorf("%q was never sealed", value)
		}
		if got, err := archive.Unpack(&raftfsm.Segment{Data: b}, map[int]bool{0: true}); got[0] == nil && !errors.Is(err, starling.ErrCorrupt) {
			t.Errorf("no deployment, and %v", err)
		}
	})
}
