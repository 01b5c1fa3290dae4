package server

import (
	"bytes"
	"errors"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/pki"
	"github.com/starlingdeploy/starling/raftfsm"
)

func TestReceiptRestoresALostEnrolment(t *testing.T) {
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	began := newFakeClock().Now()
	ca, err := pki.NewCA("test", began)
	check(err)
	newServer := func(role starling.Role, after time.Duration) *bench {
		cert, key, err := ca.Issue(pki.Request{Name: "s1", Region: "us", Roles: []starling.Role{role}}, began)
		check(err)
		creds, err := pki.Load(ca.CertPEM(), cert, key)
		check(err)
		b := newBench(t, "us", func(c *Config) { c.Credentials = func() *pki.Credentials { return creds } })
		b.clock.advance(after)
		b.elect()
		return b
	}
	old, key := newServer(starling.RoleServer, 0), starling.DigestOf([]byte("key"))
	old.must(raftfsm.TypeJoinTokenCreate, raftfsm.JoinTokenCreate{Token: starling.JoinToken{
		ID: "jt1", Hash: key, MaxUses: 1, ExpiresAt: began.Add(time.Hour), Tags: map[string]string{"role": "web"},
	}})
	var backup bytes.Buffer
	check(old.fsm.View().WriteSnapshot(&backup))
	ticket, err := old.server.admit(t.Context(), old.server.leaderTerm(), rpc.Admission{RegisterRequest: rpc.RegisterRequest{Name: usMachine.Name}, Key: key, Token: "jt1", Hash: key})
	check(err)
	entry, _ := old.fsm.View().Machine(usMachine.Name)

	register := func(b *bench, receipt *rpc.SignedText, want bool) {
		t.Helper()
		got, err := clientOf(b.server, usMachine).Register(t.Context(), rpc.RegisterRequest{Name: usMachine.Name, Receipt: receipt})
		check(err)
		if m, _ := b.fsm.View().Machine(usMachine.Name); (m.Key == key) != want || (got.Tags["role"] == "web") != want {
			t.Errorf("registered as %+v; enrolment wanted: %t", m, want)
		}
	}
	restore := func(b *bench) {
		_, err := b.server.RestoreSnapshot(t.Context(), "ann", bytes.NewReader(backup.Bytes()))
		check(err)
	}

	early := newServer(starling.RoleServer, time.Minute) // the machine arrives before the restore
	register(early, ticket.Receipt, true)
	restore(early)
	register(early, nil, true)

	late := newServer(starling.RoleServer, time.Minute)
	restore(late)
	byMachine, err := newServer(starling.RoleMachine, 0).server.signReceipt(entry)
	check(err)
	register(late, byMachine, false)
	altered := *ticket.Receipt
	altered.Payload = bytes.Replace(altered.Payload, []byte("web"), []byte("db"), 1)
	register(late, &altered, false)
	register(late, ticket.Receipt, true)
	check(late.server.RemoveMachine(t.Context(), "ann", usMachine.Name, false))
	register(late, ticket.Receipt, false)

	old.must(raftfsm.TypeMachineRemove, raftfsm.MachineRemove{Name: usMachine.Name})
	register(old, ticket.Receipt, false)

	// Another host enrols under the name, and the first one returns.
	old.must(raftfsm.TypeMachineRemove, raftfsm.MachineRemove{Name: usMachine.Name})
	old.clock.advance(time.Minute)
	newKey := starling.DigestOf([]byte("new key"))
	old.must(raftfsm.TypeJoinTokenCreate, raftfsm.JoinTokenCreate{Token: starling.JoinToken{ID: "jt2", Hash: newKey, MaxUses: 1, ExpiresAt: began.Add(time.Hour)}})
	_, err = old.server.admit(t.Context(), old.server.leaderTerm(), rpc.Admission{RegisterRequest: rpc.RegisterRequest{Name: usMachine.Name}, Key: newKey, Token: "jt2", Hash: newKey})
	check(err)
	for certKey, want := range map[starling.Digest]error{key: starling.ErrConflict, newKey: nil} { // the second enrolled again on the old disk
		if _, err := clientOf(old.server, usMachine).Register(t.Context(), rpc.RegisterRequest{Name: usMachine.Name, Receipt: ticket.Receipt, CertKey: certKey}); !errors.Is(err, want) {
			t.Errorf("after a replacement: got %v, want %v", err, want)
		}
	}
}

func TestUnknownTokenIsUnavailableUntilCaughtUp(t *testing.T) {
	for caughtUp, want := range map[bool]error{false: starling.ErrUnavailable, true: starling.ErrForbidden} {
		b := newBench(t, "us", func(c *Config) { c.CaughtUp = func() bool { return caughtUp } })
		if _, err := b.server.Authenticate("st_unknown"); !errors.Is(err, want) {
			t.Errorf("caught up %t: %v", caughtUp, err)
		}
	}
}
