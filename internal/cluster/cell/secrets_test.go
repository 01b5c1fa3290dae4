package cell

import (
	"bytes"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/internal/testenv/bubble"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/pki"
)

func TestOnlyWhoAsksReadsSecrets(t *testing.T) {
	now := time.Now()
	ca, err := pki.NewCA("prod", now)
	if err != nil {
		t.Fatal(err)
	}
	node := func(name, region string, role starling.Role) *pki.Credentials {
		t.Helper()
		cert, key, err := ca.Issue(pki.Request{Name: name, Region: region, Roles: []starling.Role{role}}, now)
		if err != nil {
			t.Fatal(err)
		}
		c, err := pki.Load(ca.CertPEM(), cert, key)
		if err != nil {
			t.Fatal(err)
		}
		return c
	}
	machine, relay, server := node("m1", "us", starling.RoleMachine), node("m2", "us", starling.RoleMachine), node("s1", "us", starling.RoleServer)
	versions := rpc.SecretVersions{App: "shop", Versions: map[string]uint64{"DB_PASSWORD": 7}}
	ask, read, err := AskSecrets("us", "m1", versions, machine)
	if err != nil {
		t.Fatal(err)
	}
	who, want, err := OpenAsk(ask, "us", server, now)
	if err != nil || who.Name != "m1" || want.App != "shop" || want.Versions["DB_PASSWORD"] != 7 {
		t.Fatalf("%s, %+v, %v", who, want, err)
	}
	values := rpc.SecretValues{"DB_PASSWORD": []byte("correct horse")}
	told, err := TellSecrets(who.Name, &want, values, server)
	if err != nil {
		t.Fatal(err)
	}
	if bytes.Contains(told.Payload, []byte("horse")) {
		t.Error("the answer shows the secret")
	}
	if got, err := read(told, machine, now); err != nil || string(got["DB_PASSWORD"]) != "correct horse" {
		t.Errorf("%s, %v", got, err)
	}

	_, other, err := AskSecrets("us", "m1", versions, machine)
	if err != nil {
		t.Fatal(err)
	}
	forged, err := TellSecrets(who.Name, &want, values, relay)
	if err != nil {
		t.Fatal(err)
	}
	abroad, err := TellSecrets(who.Name, &want, values, node("s9", "eu", starling.RoleServer))
	if err != nil {
		t.Fatal(err)
	}
	changed := told
	changed.Payload = append(bytes.Clone(told.Payload[:len(told.Payload)-1]), told.Payload[len(told.Payload)-1]^1)
	for name, err := range map[string]error{
		"an answer to another question": second(other(told, machine, now)),
		"an answer made up by a relay":  second(read(forged, machine, now)),
		"of another region's server":    second(read(abroad, machine, now)),
		"a changed one":                 second(read(changed, machine, now)),
	} {
		if !errors.Is(err, starling.ErrForbidden) {
			t.Errorf("%s: %v", name, err)
		}
	}

	asServer, _, err := AskSecrets("us", "s1", versions, server)
	if err != nil {
		t.Fatal(err)
	}
	elsewhere, _, err := AskSecrets("us", "m9", versions, node("m9", "eu", starling.RoleMachine))
	if err != nil {
		t.Fatal(err)
	}
	stolen := ask
	stolen.Chain = relay.Chain()
	for name, ask := range map[string]rpc.SignedText{"no machine": asServer, "a machine of another region": elsewhere, "another's name": stolen} {
		if _, _, err := OpenAsk(ask, "us", server, now); !errors.Is(err, starling.ErrForbidden) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func second(_ rpc.SecretValues, err error) error { return err }

// Relays hold the connections to the servers: a fleet that asks for secrets opens no others.
func TestRelaysPassQuestionsForSecretsOn(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		w := newWorld(t)
		defer w.close()
		all := w.add("c1", 20)
		w.await(5*time.Second, "the goals", func() bool { return knows(all, 10) })
		relays := map[string]bool{}
		ask := rpc.SignedText{Payload: []byte("?")}
		for _, m := range all {
			told, err := m.Secrets(t.Context(), ask)
			if err != nil {
				t.Fatal(err)
			}
			by, _, _ := strings.Cut(string(told.Payload), ":")
			relays[by] = true
		}
		if len(relays) > rpc.CellRelays {
			t.Errorf("servers were asked by %d machines", len(relays))
		}
		w.mu.Lock()
		for name := range relays {
			w.blocked[name] = true
		}
		w.mu.Unlock()
		for _, m := range all {
			if relays[m.node.Name] {
				continue
			}
			if _, err := m.Secrets(t.Context(), ask); err != nil {
				t.Errorf("with relays that reach no server: %v", err)
			}
			return
		}
	})
}

// What a machine's question for its secrets costs a server, but for the state that it looks at: a fleet of 100,000 asks as often,
// once for each change.
func BenchmarkTellSecrets(b *testing.B) {
	now := time.Now()
	ca, err := pki.NewCA("prod", now)
	if err != nil {
		b.Fatal(err)
	}
	var creds [2]*pki.Credentials
	for i, role := range []starling.Role{starling.RoleMachine, starling.RoleServer} {
		cert, key, err := ca.Issue(pki.Request{Name: "n", Region: "us", Roles: []starling.Role{role}}, now)
		if err == nil {
			creds[i], err = pki.Load(ca.CertPEM(), cert, key)
		}
		if err != nil {
			b.Fatal(err)
		}
	}
	machine, server := creds[0], creds[1]
	values := rpc.SecretValues{"DB_PASSWORD": []byte("correct horse"), "tls.key": make([]byte, 2000)}
	ask, _, err := AskSecrets("us", "n", rpc.SecretVersions{App: "shop", Versions: map[string]uint64{"DB_PASSWORD": 1, "tls.key": 2}}, machine)
	if err != nil {
		b.Fatal(err)
	}
	size := 0
	for b.Loop() {
		who, want, err := OpenAsk(ask, "us", server, now)
		if err != nil {
			b.Fatal(err)
		}
		told, err := TellSecrets(who.Name, &want, values, server)
		if err != nil {
			b.Fatal(err)
		}
		size = len(told.Payload)
	}
	b.ReportMetric(float64(size), "bytes/answer")
}
