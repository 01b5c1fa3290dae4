//go:build linux

package setup

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/enrol"
	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/pki"
)

func TestNineYearsWithoutTheOfflineFolder(t *testing.T) {
	testenv.Slow(t)
	onCalendar(t, func(c *calendar) {
		t, began := c.t, time.Now()
		first, offline := c.found(func(*plan) {})
		c.check(os.RemoveAll(offline))
		web, seldom, revoked, removed := c.join("web", starling.RoleMachine), c.join("seldom", starling.RoleMachine), c.join("revoked", starling.RoleMachine), c.join("removed", starling.RoleMachine)
		cache, retired := c.join("cache", starling.RoleCache), c.join("retired", starling.RoleCache)
		c.deploy(web, seldom, revoked, removed)
		inImage, _, err := NewToken(t.Context(), c.api, starling.NewJoinToken{ // as in docs/machines.md
			Roles: []starling.Role{starling.RoleMachine}, TTL: starling.Duration(3650 * day), RemoveAfter: starling.Duration(starling.DefaultRemoveAfter),
		})
		c.check(err)

		c.stop(revoked, removed, retired)
		c.await(func() error { _, err := c.api.RevokeNode(t.Context(), revoked.Name, false); return err })
		c.await(func() error { return c.api.RemoveNode(t.Context(), removed.Name, false) })
		c.await(func() error { return c.api.ForceLeave(t.Context(), retired.Name) })

		var version string
		for round := 0; time.Since(began) < 9*year; round++ {
			if round%2 == 0 { // the server's certificates are due, and the machine's has expired
				c.after(9*month, first, web)
				version = c.deploy(web)
			} else { // the server's have expired too, and two hosts were off for 22 months
				c.after(13*month, first, web, seldom, cache)
				c.awaitRelease(version, seldom) // which was signed with a certificate that has expired
				c.deploy(web, seldom)
			}
			c.awaitNoExpiryWarning()
		}

		t.Log("hosts still join, and those that were sent away stay out")
		late := c.joinWith(inImage, "late", starling.RoleMachine)
		c.connect(c.join("second", starling.RoleServer))
		c.deploy(web, seldom, late)
		for h, want := range map[*calendarHost]string{revoked: "is revoked", removed: "its key was rejected", retired: "was removed"} {
			if err := c.awaitRefusal(h); !strings.Contains(fmt.Sprint(err), want) {
				t.Errorf("%s: %v, want %q", h.Name, err, want)
			}
		}
	})
}

// Release 0.7.0 wrote authorities of one year and of five.
func TestShortAuthoritiesAreAnnouncedAndExtendedOnOneServer(t *testing.T) {
	testenv.Slow(t)
	for name, extendAfter := range map[string]time.Duration{"in time": 0, "after machines were cut off": 7 * month} {
		t.Run(name, func(t *testing.T) {
			onCalendar(t, func(c *calendar) {
				t := c.t
				first, offline := c.found(func(p *plan) {
					ca, err := pki.LoadCA(p.offline[caFile], p.offline[CAKeyFile])
					c.check(err)
					p.EnrolCert, p.EnrolKey, err = ca.IssueEnroller(p.Region, year, time.Now())
					c.check(err)
					p.RenewCert, p.RenewKey, err = ca.IssueRenewer(p.Region, 5*year, time.Now())
					c.check(err)
				})
				second, third, web := c.join("second", starling.RoleServer), c.join("third", starling.RoleServer), c.join("web", starling.RoleMachine)
				if found := c.config(second).CheckAuthorities(); len(found) != 2 || !strings.Contains(found[0].Fix, "starling tls ca extend") {
					t.Errorf("doctor: %+v", found)
				}
				c.after(7*month, first, second, third, web)
				if lines := fmt.Sprint(c.expiryWarnings()); !strings.Contains(lines, "the enrolment authority") || !strings.Contains(lines, "starling tls ca extend") {
					t.Errorf("status, five months ahead: %s", lines)
				}
				if extendAfter > 0 {
					c.after(extendAfter, first, second)
					c.start(web)
				}

				ca, err := pki.LoadCA(c.read(filepath.Join(offline, caFile)), c.read(filepath.Join(offline, CAKeyFile)))
				c.check(err)
				for _, file := range []string{first.etc("enrol.pem"), first.etc("renew.pem")} {
					longer, err := ca.ExtendAuthority(c.read(file))
					c.check(err)
					c.check(os.WriteFile(file, longer, 0o644))
				}
				c.awaitNoExpiryWarning()
				c.deploy(web)
				if found := c.config(second).CheckAuthorities(); len(found) > 0 {
					t.Errorf("doctor, afterwards: %+v", found)
				}
				if extendAfter > 0 { // it has missed the step
					c.start(third)
					c.awaitAlive(third)
					c.await(func() error { _, err := os.Stat(third.path(dataDir + "/renewed-renew.pem")); return err })
				}

				t.Log("the other servers have kept the certificates, and pass them on")
				c.after(8*year, first, second, third, web)
				c.connect(second)
				c.deploy(web)
				c.awaitNoExpiryWarning()
				token, _, err := NewToken(t.Context(), c.api, starling.NewJoinToken{Roles: []starling.Role{starling.RoleServer}})
				c.check(err)
				token.servers = []string{hostPort(second.Advertise, quicPort)}
				if fourth := c.joinWith(token, "fourth", starling.RoleServer); !bytes.Equal(c.read(fourth.etc("enrol.pem")), c.read(first.etc("enrol.pem"))) {
					t.Error("a new server got the short certificate")
				}
			})
		})
	}
}

// A disk with an expired certificate is not enough, because the region's gossip key may have been replaced since.
func TestAnExpiredCacheNeedsTheGossipKey(t *testing.T) {
	testenv.Slow(t)
	onCalendar(t, func(c *calendar) {
		first, _ := c.found(func(*plan) {})
		cache := c.join("cache", starling.RoleCache)
		c.after(13*month, first)
		have, err := pki.Load(c.read(cache.etc(caFile)), c.read(cache.etc("node.pem")), c.read(cache.etc(nodeKeyFile)))
		c.check(err)
		request := func(chain [][]byte) error {
			_, err := enrol.Call(c.t.Context(), cache.Dial(""), hostPort(first.Advertise, quicPort), pki.Fingerprint(have.Root()),
				func(ctx context.Context, server *rpc.Client) (rpc.RenewResponse, error) {
					return rpc.RouteRenewExpired.Call(ctx, server, rpc.ExpiredCertificate{Chain: chain})
				})
			return err
		}
		if err := request(have.Chain()); !strings.Contains(fmt.Sprint(err), "no live member cache") {
			c.t.Errorf("without gossip: %v", err)
		}
		c.start(cache)
		c.awaitAlive(cache)
		if err := request(have.Chain()); !strings.Contains(fmt.Sprint(err), "no live member cache") {
			c.t.Errorf("while a member of its name has another certificate: %v", err)
		}
		server, err := pki.Load(c.read(first.etc(caFile)), c.read(first.etc("node.pem")), c.read(first.etc(nodeKeyFile)))
		c.check(err)
		for what, chain := range map[string][][]byte{"a server's": server.Chain(), "none": nil, "without its authority": have.Chain()[:1]} {
			if err := request(chain); !errors.Is(err, starling.ErrForbidden) {
				c.t.Errorf("%s: %v", what, err)
			}
		}
	})
}
