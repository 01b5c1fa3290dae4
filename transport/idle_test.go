package transport

import (
	"errors"
	"io"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/testenv/bubble"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// A peer that is silent for 20 s loses its connections, unless both ends are machines.
func TestOnlyMachinesWaitForAStalledPeer(t *testing.T) {
	for role, survives := range map[starling.Role]bool{starling.RoleMachine: true, starling.RoleCache: false} {
		t.Run(string(role), func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				w := &wire{}
				ends := nodesApart(t, w, 10*time.Millisecond, role, Config{})
				near, far := pair(t, ends[0], ends[1], KindBlob)
				w.bound(1, ends[1].Addr())
				if _, err := near.Write(make([]byte, 10_000)); err != nil {
					t.Fatal(err)
				}
				time.Sleep(20 * time.Second)
				w.bound(0, "")
				_, err := far.Write([]byte{1})
				if err == nil {
					_, err = io.ReadFull(near, make([]byte, 1))
				}
				if (err == nil) != survives {
					t.Errorf("after the stall: %v", err)
				}
				if n := ends[0].Stats().LostPaths; n != 0 {
					t.Errorf("the stall was taken for %d black holes", n)
				}
			})
		})
	}
}

func TestBlackHoleBetweenMachines(t *testing.T) {
	for _, c := range []struct {
		acceptorSends bool
		size          int // 2,000 bytes do not fill a congestion window
	}{{false, 100_000}, {true, 100_000}, {false, 2000}, {true, 2000}} {
		bubble.Test(t, func(t *testing.T) {
			w := &wire{}
			ends := nodesApart(t, w, 10*time.Millisecond, starling.RoleMachine, Config{})
			send := func() error { return transfer(t.Context(), ends[0], ends[1], KindBlob, c.acceptorSends, c.size) }
			if err := send(); err != nil {
				t.Fatal(err)
			}
			w.bound(1100, "")
			began := time.Now()
			if err := send(); !errors.Is(err, starling.ErrUnavailable) || time.Since(began) > 45*time.Second {
				t.Errorf("%+v: after %s: %v", c, time.Since(began), err)
			}
			w.bound(0, "")
			time.Sleep(backoffMost)
			if err := send(); err != nil {
				t.Errorf("on a new connection: %v", err)
			}
		})
	}
}

// A machine must notice a dead server quickly, although its own timeout is long.
func TestMachineUsesTheTimeoutOfAServer(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		w := &wire{}
		ends := nodesWithRoles(t, w, 10*time.Millisecond, [2]starling.Role{starling.RoleMachine, starling.RoleServer}, Config{})
		near, _ := pair(t, ends[0], ends[1], KindControl)
		time.Sleep(time.Minute)
		if n := ends[0].Stats().Connections; n != 1 {
			t.Fatalf("%d connections after an idle minute", n)
		}
		w.bound(1, "")
		began := time.Now()
		if _, err := near.Read(make([]byte, 1)); !errors.Is(err, starling.ErrUnavailable) || time.Since(began) > defaultIdleTimeout*3/2 {
			t.Errorf("after %s: %v", time.Since(began), err)
		}
	})
}

// An overloaded machine responds later than the first attempts wait. Only dials to machines get more patient.
func TestDialsToMachinesWaitLongerAfterFailures(t *testing.T) {
	for k, connects := range map[Kind]bool{KindCell: true, KindSwarm: true, KindBlob: false} {
		bubble.Test(t, func(t *testing.T) {
			ends := nodesApart(t, &wire{}, 8*time.Second, starling.RoleMachine, Config{})
			var err error
			for range 4 {
				if err = transfer(t.Context(), ends[0], ends[1], k, false, 10); err == nil {
					break
				}
				time.Sleep(backoffMost)
			}
			if failed := ends[0].Stats().FailedDials; (err == nil) != connects || failed == 0 {
				t.Errorf("%s: %d dials failed, and then: %v", k, failed, err)
			}
		})
	}
}
