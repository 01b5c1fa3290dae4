package e2e

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/cell"
	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/pki"
)

// A restore can take feed.json from any machine, not only from a relay.
func TestEveryMachineSavesTheSignedFeed(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	c, _ := processCluster(t, 4) // one more than there are relays
	for _, m := range c.w.WithRole(starling.RoleMachine) {
		dir := filepath.Dir(m.Config)
		pem := func(name string) []byte { return []byte(textOf(t, filepath.Join(dir, name))) }
		credentials, err := pki.Load(pem("ca.pem"), pem("node.pem"), pem("node-key.pem"))
		c.ok(err)
		c.eventually(time.Minute, func() error {
			signed, err := os.ReadFile(filepath.Join(dir, "data", "feed.json"))
			if err == nil {
				_, err = cell.OpenFeed(signed, "r1", credentials, time.Now())
			}
			return err
		})
	}
}
