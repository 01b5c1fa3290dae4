package server

import (
	"bytes"
	"context"
	"crypto/ed25519"
	"errors"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

// A route that is not listed here is for servers.
func TestEachCertificateReachesItsRoutesOnly(t *testing.T) {
	b := oneRegion(t, 1)
	b.server.cfg.Renew = func(starling.Identity, ed25519.PublicKey) ([]byte, error) { return nil, nil }
	b.elect()
	euCache := node("eu", "c1", starling.RoleCache)
	hurry, cancel := context.WithCancel(t.Context())
	cancel() // no long poll waits
	for who, own := range map[*starling.Node][]string{
		nil: nil, &euMachine: {rpc.RouteStatus.Pattern}, &euWorker: {rpc.RouteStatus.Pattern}, &euCache: {rpc.RouteStatus.Pattern},
		&usMachine: {rpc.RouteStatus.Pattern, rpc.RouteProbe.Pattern, rpc.RouteCertificates.Pattern, rpc.RouteFeed.Pattern, rpc.RouteRegister.Pattern, rpc.RouteLeave.Pattern, rpc.RouteCellReport.Pattern, rpc.RouteSecrets.Pattern, rpc.RouteRenew.Pattern},
		&usCache:   {rpc.RouteStatus.Pattern, rpc.RouteProbe.Pattern, rpc.RouteUpgrade.Pattern, rpc.RouteCertificates.Pattern, rpc.RouteRenewMember.Pattern, rpc.RouteWants.Pattern, rpc.RouteCacheReport.Pattern, rpc.RouteCacheChanges.Pattern},
		&usWorker: {
			rpc.RouteStatus.Pattern, rpc.RouteProbe.Pattern, rpc.RouteUpgrade.Pattern, rpc.RouteCertificates.Pattern, rpc.RouteRenewMember.Pattern, rpc.RouteLease.Pattern, rpc.RouteHeartbeat.Pattern, rpc.RouteJobLog.Pattern, rpc.RouteComplete.Pattern,
			rpc.RouteBuildCache.Pattern, rpc.RouteFail.Pattern, rpc.RouteHookLease.Pattern, rpc.RouteHookHeartbeat.Pattern, rpc.RouteHookLog.Pattern, rpc.RouteHookEnd.Pattern, rpc.RouteLookLease.Pattern, rpc.RouteLookEnd.Pattern,
		},
	} {
		body := "{}"
		if who != nil {
			body = fmt.Sprintf(`{"name": %q}`, who.Name)
		}
		for _, h := range b.server.routeTable() {
			route := h.Pattern
			if code, text := callCtx(hurry, b.server, route, body, who); (code != http.StatusForbidden) != slices.Contains(own, route) {
				t.Errorf("%s as %+v: %d %s", route, who, code, text)
			}
		}
	}
}

func TestWhatAServersCertificateOpens(t *testing.T) {
	b := newBench(t, "us", func(c *Config) { c.SealKeys = sealedWith("k") })
	b.elect()
	b.app("shop", nil)
	set, err := b.server.SetSecret(t.Context(), "ann", "shop", "KEY", []byte("correct horse"))
	if err != nil {
		t.Fatal(err)
	}
	abroad := clientOf(b.server, euServer)
	if got, err := rpc.RouteSecretValues.Call(t.Context(), abroad, rpc.SecretVersions{App: "shop", Versions: map[string]uint64{"KEY": set.Version}}); string(got["KEY"]) != "correct horse" {
		t.Errorf("a secret, for another region's server: %s, %v", got, err)
	}
	if _, err := rpc.RouteReset.Call(t.Context(), abroad, struct{}{}); !errors.Is(err, starling.ErrForbidden) {
		t.Errorf("a token, for another region's server: %v", err)
	}
	token, err := rpc.RouteReset.Call(t.Context(), clientOf(b.server, usServer), struct{}{})
	if err != nil {
		t.Fatal(err)
	}
	eu := newBench(t, "eu", nil)
	mirror := func() { eu.must(raftfsm.TypeMirror, raftfsm.Mirror{Batch: b.fsm.View().ChangedSince("us", 0)}) }
	mirror()
	if k, err := eu.server.Authenticate(token.Secret); err != nil || k.Role != starling.ACLOperator {
		t.Errorf("the token in another region: %+v, %v", k, err)
	}
	b.must(raftfsm.TypeTokenRevoke, raftfsm.TokenRevoke{ID: token.ID})
	if _, err := eu.server.Authenticate(token.Secret); err != nil {
		t.Errorf("before the revocation has come there: %v", err)
	}
	mirror()
	if _, err := eu.server.Authenticate(token.Secret); !errors.Is(err, starling.ErrForbidden) {
		t.Errorf("after it: %v", err)
	}
}

func TestWhatABackupTells(t *testing.T) {
	b := newBench(t, "us", func(c *Config) { c.SealKeys = sealedWith("k") })
	b.elect()
	b.app("shop", func(a *starling.App) { a.Deploy.Env = map[string]string{"PLAIN": "for all to see"} })
	token, err := b.server.BootstrapToken(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	hook, err := b.server.CreateWebhook(t.Context(), token.Actor(), starling.NewWebhook{Name: "git", Kind: starling.WebhookGeneric})
	if err != nil {
		t.Fatal(err)
	}
	var backup bytes.Buffer
	if err := b.fsm.View().WriteSnapshot(&backup); err != nil {
		t.Fatal(err)
	}
	made, err := b.server.CreateToken(t.Context(), token.Actor(), starling.NewToken{Name: "spare", Role: starling.ACLOperator})
	if err != nil {
		t.Fatal(err)
	}
	b.must(raftfsm.TypeTokenRevoke, raftfsm.TokenRevoke{ID: token.ID})
	if _, err := b.server.Authenticate(made.Secret); err != nil || len(b.server.Webhooks()) != 1 {
		t.Fatalf("what a revoked token has made: %v", err)
	}
	restored, err := b.fsm.View().Restored(bytes.NewReader(backup.Bytes()), b.clock.Now(), "ann")
	if err != nil {
		t.Fatal(err)
	}
	if k, ok := restored.Token(token.ID); !ok || !k.Revoked {
		t.Errorf("a token that was revoked after the backup: %+v", k)
	}
	backup.Write(b.server.Webhooks()[0].Sealed) // there in base64
	for text, told := range map[string]bool{"for all to see": true, token.Hash.String(): true, token.Secret: false, hook.Secret: false} {
		if strings.Contains(backup.String(), text) != told {
			t.Errorf("%q is in it: %t", text, !told)
		}
	}
}

func TestWhatAMachinesCertificateOpens(t *testing.T) {
	b := newBench(t, "us", withCells(4))
	term := b.elect()
	b.app("shop", func(a *starling.App) {
		a.Deploy.Targets, a.Deploy.Env = "role == db", map[string]string{"PLAIN": "for all to see"}
	})
	b.submit("d1", "shop", b.artifact("v1"))
	b.must(raftfsm.TypeStart, raftfsm.Start{ID: "d1"})
	hash := starling.DigestOf([]byte("secret"))
	b.must(raftfsm.TypeJoinTokenCreate, raftfsm.JoinTokenCreate{Token: starling.JoinToken{
		ID: "jt1", Hash: hash, MaxUses: 1, ExpiresAt: b.clock.Now().Add(time.Hour), Tags: map[string]string{"role": "web"},
	}})
	ticket, err := b.server.admit(t.Context(), term, rpc.Admission{RegisterRequest: rpc.RegisterRequest{Name: "m0"}, Key: hash, Token: "jt1", Hash: hash})
	if err != nil {
		t.Fatal(err)
	}
	b.fed()
	var told rpc.FeedResponse
	for told.Signed == nil {
		if told, err = clientOf(b.server, usMachine).Feed(t.Context(), rpc.FeedCursor{Cell: ticket.Cell}, time.Second); err != nil {
			t.Fatal(err)
		}
	}
	if goals := feedOf(t, told).Goals; len(goals) != 1 || goals[0].Deploy.Env["PLAIN"] != "for all to see" {
		t.Errorf("of an app that does not target it: %+v", goals)
	}

	claim := func(tag string) error {
		_, err := b.register("m0", func(r *rpc.RegisterRequest) { r.Tags = map[string]string{tag: "db"} })
		return err
	}
	target := func() bool { return mayKnow(b.fsm.View(), "us", "m0", &rpc.SecretVersions{App: "shop"}) }
	if err := claim("team"); err != nil {
		t.Errorf("a tag that its token left open: %v", err)
	}
	if err := claim("role"); !errors.Is(err, starling.ErrForbidden) || target() {
		t.Errorf("a tag of its token: %v", err)
	}
	b.must(raftfsm.TypeMachineRemove, raftfsm.MachineRemove{Name: "m0"})
	if err := claim("role"); err != nil || !target() {
		t.Errorf("once it is removed: %v", err)
	}
}

func TestAMachineReportsNoCertificatesOfItsNamesake(t *testing.T) {
	b := oneRegion(t, 0)
	term := b.elect()
	b.look(term)
	for _, who := range []starling.Node{usCache, node("us", usCache.Name, starling.RoleMachine)} {
		report := rpc.CertificateReport{Holding: starling.Holding{Trust: string(who.Roles[0])}}
		if _, err := rpc.RouteCertificates.Call(t.Context(), clientOf(b.server, who), report); err != nil {
			t.Fatal(err)
		}
	}
	if got := term.state.Holding(usCache.Name).Trust; got != "cache" {
		t.Errorf("the cache is said to trust what the %s has told", got)
	}
}

// Earlier releases rely on these paths and permissions. A new route adds a line to the file.
func TestRoutesKeepTheirCallers(t *testing.T) {
	golden, err := os.ReadFile("testdata/routes.golden")
	if err != nil {
		t.Fatal(err)
	}
	missing := slices.Collect(strings.Lines(string(golden)))
	for _, h := range newBench(t, "us", nil).server.routeTable() {
		line := fmt.Sprintf("%s role=%s any-region=%t leader=%t\n", h.Pattern, h.Role, h.AnyRegion, h.Leader)
		if i := slices.Index(missing, line); i >= 0 {
			missing = slices.Delete(missing, i, i+1)
		} else {
			t.Errorf("not in routes.golden: %s", line)
		}
	}
	if len(missing) > 0 {
		t.Errorf("not served: %q", missing)
	}
}
