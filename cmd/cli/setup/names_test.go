//go:build linux

package setup

import (
	"crypto/tls"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/pki"
	"github.com/starlingdeploy/starling/raftfsm"
)

func (c *calendar) wantNames(p *plan, names map[string]bool) {
	c.t.Helper()
	cert, err := tls.X509KeyPair(p.httpCert, p.httpKey)
	c.check(err)
	for name, want := range names {
		if err := cert.Leaf.VerifyHostname(name); (err == nil) != want {
			c.t.Errorf("the certificate for %s is valid for %s: %t, want %t", p.Address, name, err == nil, want)
		}
	}
}

// Traefik and git hosts reach the servers by a name, which every later server therefore needs too.
func TestLaterServersGetTheRegionsNames(t *testing.T) {
	testenv.Integration(t)
	onCalendar(t, func(c *calendar) {
		c.firstNames = []string{"starling.example"}
		_, offline := c.found(func(*plan) {})
		join := func(name string, names ...string) *plan {
			token, _, err := NewToken(c.t.Context(), c.api, starling.NewJoinToken{Roles: []starling.Role{starling.RoleServer}})
			c.check(err)
			h, p := c.newHost(name, starling.RoleServer)
			h.DNSNames = names
			c.check(h.redeem(c.t.Context(), token, p))
			return p
		}
		c.wantNames(join("second"), map[string]bool{"starling.example": true, "second": true, "first": false})
		c.wantNames(join("third", "third.example"), map[string]bool{"starling.example": false, "third.example": true})

		ca, err := pki.LoadCA(c.read(filepath.Join(offline, caFile)), c.read(filepath.Join(offline, CAKeyFile)))
		c.check(err)
		state, err := raftfsm.EmptyAfter("main", 1, time.Now())
		c.check(err)
		restore := func(name string) *plan {
			region, _, _, err := (&Restore{Dir: offline, CA: ca, Backup: raftfsm.Backup{View: state}}).readKeys("main")
			c.check(err)
			h, p := c.newHost(name, starling.RoleServer)
			p.nodeKey, err = pki.NewKey()
			c.check(err)
			c.check(h.found(p, region))
			return p
		}
		c.wantNames(restore("restored"), map[string]bool{"starling.example": true, "restored": true, "first": false})
		c.check(os.Remove(filepath.Join(offline, namesFile("main"))))
		c.wantNames(restore("unnamed"), map[string]bool{"starling.example": false, "unnamed": true})
	})
}
