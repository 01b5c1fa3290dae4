package route_test

import (
	"context"
	"errors"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/internal/testenv/bubble"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server"
	"github.com/starlingdeploy/starling/server/internal/servertest"
	"github.com/starlingdeploy/starling/server/raft/raftnode"
	"github.com/starlingdeploy/starling/server/routing/route"
)

// A follower passes requests on while its leader is dead, is lost in the middle, and
// while there is none: what may be sent again reaches the next leader.
func TestRequestsSurviveTheLeader(t *testing.T) {
	t.Parallel()
	echo := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(w, r.Body)
	})
	tests := []struct {
		name    string
		method  string
		key     string
		dead    bool // the old leader cannot be dialled; otherwise it takes requests and says nothing
		arrives bool
	}{
		{"nothing was sent", http.MethodPost, "", true, true},
		{"a read", http.MethodGet, "", false, true},
		{"a change with a key", http.MethodPost, "k", false, true},
		{"a change without a key", http.MethodPost, "", false, false},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			w := servertest.NewWire()
			began := make(chan struct{}, 8)
			w.Serve(t, "old:1", http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
				_, _ = io.Copy(io.Discard, r.Body)
				began <- struct{}{}
				<-r.Context().Done()
			}))
			w.Serve(t, "new:1", echo)
			if tt.dead {
				w.Cut("old:1")
			}
			self := servertest.Node("us", "s2", starling.RoleServer)
			b := servertest.NewBench(t, "us", func(c *server.Config) {
				c.Name, c.Now, c.DialControl = self.Name, time.Now, w.Dialer(servertest.Identity(self))
			}, self)
			defer b.Server.Replica.Transport.CloseIdleConnections()
			b.Raft.Name = self.Name
			b.Raft.Follow(false, raftnode.Peer{Name: "old", Addr: "old:1"})
			go func() {
				if !tt.dead {
					<-began
				}
				b.Raft.Follow(false, raftnode.Peer{})
				b.Raft.Follow(false, raftnode.Peer{Name: "new", Addr: "new:1"})
			}()
			req, err := http.NewRequestWithContext(t.Context(), tt.method, "http://x/v1/deployments", strings.NewReader("hello"))
			if err != nil {
				t.Fatal(err)
			}
			if tt.key != "" {
				req.Header.Set("Idempotency-Key", tt.key)
			}
			res, err := b.Server.Replica.Router.ToLeader("us").RoundTrip(req)
			if !tt.arrives {
				if !errors.Is(err, starling.ErrUnavailable) || !errors.Is(err, route.ErrLeaderChanged) {
					t.Fatalf("error %v", err)
				}
				return
			}
			if err != nil {
				t.Fatal(err)
			}
			defer res.Body.Close()
			if got, err := io.ReadAll(res.Body); err != nil || string(got) != "hello" {
				t.Errorf("answer %q, %v", got, err)
			}
		})
	}
}

func TestRouteWithoutALeaderGivesUp(t *testing.T) {
	b := servertest.NewBench(t, "us", func(c *server.Config) { c.Regions = map[string][]string{"eu": {"eu1:7471"}} })
	b.Raft.Lead(false)
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	if _, err := b.Server.Replica.Router.Route(ctx, "", ""); !errors.Is(err, starling.ErrUnavailable) {
		t.Errorf("this region: %v", err)
	}
	if _, err := b.Server.Replica.Router.LeaderOf(ctx, "eu"); !errors.Is(err, starling.ErrUnavailable) {
		t.Errorf("another region: %v", err)
	}
	b.Raft.Lead(true)
	b.Elect()
	if rt, err := b.Server.Replica.Router.Route(t.Context(), "", ""); rt != nil || err != nil {
		t.Errorf("at the leader: %v, %v", rt, err)
	}
}

// A follower leaves it to the leader to look for a name; the leader waits for mirrors.
func TestTheLeaderLooksForUnknownNames(t *testing.T) {
	for _, q := range [][2]string{{"web", ""}, {"", "d1"}} {
		bubble.Test(t, func(t *testing.T) {
			b := servertest.NewBench(t, "us", func(c *server.Config) {
				c.Now, c.Regions = time.Now, map[string][]string{"eu": {"s1.eu:7471"}} // which does not answer
			})
			b.Raft.Follow(false, raftnode.Peer{Name: "s2", Addr: "s2:1"})
			began := time.Now()
			rt, err := b.Server.Replica.Router.Route(t.Context(), q[0], q[1])
			if err != nil || rt != b.Server.Replica.Router.ToLocalLeader("s2:1") || time.Since(began) != 0 {
				t.Errorf("at a follower: %v, %v after %s", rt, err, time.Since(began))
			}

			// Without a leader it waits, and looks for itself once it leads.
			b.Raft.Follow(false, raftnode.Peer{})
			time.AfterFunc(time.Second, func() {
				b.Raft.Lead(true)
				b.Elect()
			})
			rt, err = b.Server.Replica.Router.Route(t.Context(), q[0], q[1])
			if rt != nil || !errors.Is(err, starling.ErrNotFound) || time.Since(began) != time.Second+route.MirrorWait {
				t.Errorf("at the leader: %v, %v after %s", rt, err, time.Since(began))
			}

			// It arrives while the leader waits.
			time.Sleep(time.Minute) // eu is asked again
			time.AfterFunc(route.MirrorWait/2, func() {
				b.App("web", nil)
				b.Submit("d1", "web", b.Artifact("v1"))
			})
			began = time.Now()
			if rt, err := b.Server.Replica.Router.Route(t.Context(), q[0], q[1]); rt != nil || err != nil || time.Since(began) != route.MirrorWait/2 {
				t.Errorf("arriving: %v, %v after %s", rt, err, time.Since(began))
			}
		})
	}
}

func TestLeaderOfAnotherRegion(t *testing.T) {
	w := servertest.NewWire()
	eu := servertest.NewBench(t, "eu", nil)
	eu.Elect()
	w.Serve(t, eu.Raft.Addr, eu.Server.RPC())
	us := servertest.NewBench(t, "us", func(c *server.Config) {
		c.Regions = map[string][]string{"eu": {"dead:1", eu.Raft.Addr}, "mars": {eu.Raft.Addr}}
		c.DialControl = w.Dialer(servertest.Identity(servertest.USServer))
	})
	defer us.Server.Replica.Transport.CloseIdleConnections()
	for range 2 { // asked, then remembered
		if addr, err := us.Server.Replica.Router.LeaderOf(t.Context(), "eu"); err != nil || addr != eu.Raft.Addr {
			t.Fatal(addr, err)
		}
	}
	ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	if addr, err := us.Server.Replica.Router.LeaderOf(ctx, "mars"); !errors.Is(err, starling.ErrUnavailable) {
		t.Errorf("a server of another region was believed: %s, %v", addr, err)
	}
	var st rpc.Status
	st, err := (&rpc.Client{HTTP: &http.Client{Transport: us.Server.Replica.Router.ToLeader("eu")}}).Status(t.Context())
	if err != nil || st.Region != "eu" || !st.IsLeader {
		t.Errorf("status %+v, %v", st, err)
	}
}
