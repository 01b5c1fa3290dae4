package node

import (
	"encoding/pem"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

// A server without a provider gets one by reloads, and believes its HTTPS once it has the CA.
func TestSignInFollowsItsSettings(t *testing.T) {
	issuer := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprintf(w, `{"issuer": "https://%s", "authorization_endpoint": "https://%[1]s/auth"}`, r.Host)
	}))
	defer issuer.Close()
	ca := writeFile(t, "ca.pem", string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: issuer.Certificate().Raw})))
	p := &Process{cfg: &settings{server: &serverSettings{}}, log: slog.New(slog.DiscardHandler)}
	sessions, err := p.sessions(raftfsm.New("r1"))
	if err != nil {
		t.Fatal(err)
	}
	for block, want := range map[*SignInBlock]error{
		nil: starling.ErrConflict,
		{Issuer: issuer.URL, ClientID: "starling"}:         starling.ErrUnavailable,
		{Issuer: issuer.URL, ClientID: "starling", CA: ca}: nil,
	} {
		for field := range (&Config{Server: &ServerBlock{SignIn: block}}).fields() {
			if strings.HasPrefix(field, signInBlock) && !slices.Contains(p.reloadHooks[0].fields, field) {
				t.Errorf("nobody follows %s", field)
			}
		}
		s, err := block.read()
		if err := errors.Join(err, p.reloadHooks[0].take(&settings{server: &serverSettings{signIn: s}})); err != nil {
			t.Fatal(err)
		}
		if _, err := sessions.Browser(t.Context(), "http://127.0.0.1/callback"); !errors.Is(err, want) {
			t.Errorf("%+v: %v, want %v", block, err, want)
		}
	}
}
