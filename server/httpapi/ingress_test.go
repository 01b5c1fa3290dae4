package httpapi

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

func (*backend) IngressAddresses(context.Context, string) (func(starling.IngressRoute) rpc.Pool, error) {
	return func(starling.IngressRoute) rpc.Pool { return rpc.Pool{Addresses: []string{"10.0.0.1:80"}} }, nil
}

func (*backend) NoteIngressPoll(string) {}

func (*backend) AwaitReports(context.Context) {}

func TestIngressHidesPrivateAppsAndKeepsTheirClaims(t *testing.T) {
	b, pay := newBackend("r1"), map[string]string{"team": "pay"}
	srv := serve(t, Config{Services: servicesOf(b), ACLEnabled: true})
	request(t, srv, "POST", "/v1/acl/bootstrap", "")
	request(t, srv, "POST", "/v1/acl/tokens", `{"name":"edge","role":"viewer"}`, "Authorization", "Bearer st_secret-of-bootstrap")
	rule := starling.Rule{Name: "pay", Groups: []string{"pay"}, Role: starling.ACLDeployer, Labels: pay, Private: true}
	if err := b.ApplyRules(t.Context(), "ann", []starling.Rule{rule}, nil); err != nil {
		t.Fatal(err)
	}
	for _, app := range []starling.App{
		{Name: "pay", Labels: pay, Deploy: starling.DeploySpec{Hosts: []string{"pay.example"}}},
		{Name: "shop", Deploy: starling.DeploySpec{Hosts: []string{"pay.example", "shop.example"}}, HostsAt: map[string]time.Time{"pay.example": time.Unix(1, 0)}},
	} {
		if _, err := b.propose("ann", raftfsm.TypeAppApply, raftfsm.AppApply{App: app}); err != nil {
			t.Fatal(err)
		}
	}
	for token, seesPay := range map[string]bool{"edge": false, "bootstrap": true} {
		for _, query := range []string{"", "?format=traefik"} {
			_, body := request(t, srv, "GET", "/v1/ingress"+query, "", "Authorization", "Bearer st_secret-of-"+token)
			if !strings.Contains(body, "shop.example") || strings.Contains(body, "pay") != seesPay {
				t.Errorf("%s%s: %s", token, query, body)
			}
		}
	}
}

func TestATokenForRoutesReadsNothingElse(t *testing.T) {
	b := newBackend("r1")
	srv := serve(t, Config{Services: servicesOf(b), ACLEnabled: true})
	private := starling.Rule{Name: "pay", Groups: []string{"pay"}, Role: starling.ACLDeployer, Apps: []string{"pay"}, Private: true}
	if err := b.ApplyRules(t.Context(), "ann", []starling.Rule{private}, nil); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"pay", "shop"} {
		app := starling.App{Name: name, Deploy: starling.DeploySpec{Hosts: []string{name + ".example"}}}
		if _, err := b.propose("ann", raftfsm.TypeAppApply, raftfsm.AppApply{App: app}); err != nil {
			t.Fatal(err)
		}
	}
	for secret, apps := range map[string][]string{"all": nil, "shop": {"shop"}} {
		token := starling.Token{ID: "t-" + secret, Name: secret, Role: starling.ACLNarrowed, Hash: starling.DigestOf([]byte(secret)),
			Grant: &starling.Grant{Role: starling.ACLViewer, Acts: []starling.Act{starling.ActReadRoutes}, Apps: apps}}
		if _, err := b.propose("ann", raftfsm.TypeTokenCreate, raftfsm.TokenCreate{Token: token}); err != nil {
			t.Fatal(err)
		}
		_, body := request(t, srv, "GET", "/v1/ingress?format=traefik", "", "Authorization", "Bearer "+secret)
		if !strings.Contains(body, "shop.example") || strings.Contains(body, "pay.example") != (apps == nil) {
			t.Errorf("the routes for %s: %s", secret, body)
		}
	}
	if level := b.View().Level(); level != raftfsm.LevelReadRoutes {
		t.Errorf("level %d", level)
	}
	fill := strings.NewReplacer("{app}", "shop", "{id}", "d-none", "{digest}", starling.DigestOf(nil).String(), "{name}", "none", "{region}", "r1")
	var allowed []string
	for _, o := range operations() {
		if o.role == "" {
			continue
		}
		if res, _ := request(t, srv, o.method, fill.Replace(o.pattern)+"?after=bad", "", "Authorization", "Bearer all"); res.StatusCode != 403 {
			allowed = append(allowed, o.pattern)
		}
	}
	if got := strings.Join(allowed, " "); got != "/v1/ingress /v1/acl/self" {
		t.Errorf("the token may use %s", got)
	}
}
