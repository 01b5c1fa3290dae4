package httpapi

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

func (*backend) IngressAddresses(context.Context, string) (func(starling.IngressRoute) []string, error) {
	return func(starling.IngressRoute) []string { return []string{"10.0.0.1:80"} }, nil
}

func (*backend) NoteIngressPoll(string) {}

func (*backend) AwaitReports(context.Context) {}

func TestIngressHidesPrivateAppsAndKeepsTheirClaims(t *testing.T) {
	b, pay := newBackend("r1"), map[string]string{"team": "pay"}
	srv := serve(t, Config{Services: servicesOf(b), ACLEnabled: true})
	request(t, srv, "POST", "/v1/acl/bootstrap", "")
	request(t, srv, "POST", "/v1/acl/tokens", `{"name":"edge","role":"viewer"}`, "Authorization", "Bearer st_secret-of-bootstrap")
	rule := starling.Rule{Name: "pay", Groups: []string{"pay"}, Grant: starling.Grant{Role: starling.ACLDeployer, Labels: pay}, Private: true}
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
