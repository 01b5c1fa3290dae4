package agent

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func named(app string) func(*starling.Goal) { return func(g *starling.Goal) { g.App = app } }

// A second app gets an artifact that the first has had for long. While its directory is being made, another
// machine links up, for which this one takes part in the artifact's swarm again, with the first app's release.
func TestLinkWhileASecondAppPreparesTheSameArtifact(t *testing.T) {
	onVirtualTime(t, func(t *testing.T, r *region) {
		r.startCache()
		v1 := r.push(map[string][]byte{"version": []byte("v1"), "data": noise(1, 3<<20)})
		var second atomic.Bool
		preparing, linked := make(chan struct{}), make(chan struct{})
		m := r.machine("m1", func(c *Config) {
			c.restAfter = time.Millisecond
			verify := c.Verify
			c.Verify = func(envelope []byte, want starling.Digest) (*starling.Manifest, []byte, error) {
				if second.Load() {
					close(preparing)
					<-linked
				}
				return verify(envelope, want)
			}
		})
		r.leader.setGoal(goal(1, v1))
		m.await(1, starling.MachineHealthy)
		time.Sleep(3 * loopTick) // it rests
		second.Store(true)
		r.leader.setGoal(goal(1, v1, named("other")))
		<-preparing
		far := r.endpoint(identityOf(machineNode("m2")))
		conn, _, err := far.dialSwarm(t.Context(), m.node.Addr)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		if _, err := conn.Write(appendHello(nil)); err != nil {
			t.Fatal(err)
		}
		if err := readHello(conn); err != nil { // it stands: the swarm was joined in the same step
			t.Fatal(err)
		}
		close(linked)
		testenv.Until(t, 30*time.Second, "the second app is healthy", func() bool {
			return r.leader.report("m1", "other").State == starling.MachineHealthy
		})
	})
}
