//go:build linux

package snapshotcmd

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/cell"
	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/pki"
	"github.com/starlingdeploy/starling/raftfsm"
)

func TestRestoreAcceptsOnlyAServersFeed(t *testing.T) {
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	ca, err := pki.NewCA("test", time.Now())
	check(err)
	feedFile, caFile := filepath.Join(t.TempDir(), "feed.json"), filepath.Join(t.TempDir(), "ca.pem")
	check(os.WriteFile(caFile, ca.CertPEM(), 0o600))
	signedBy := func(role starling.Role) (*os.File, error) {
		cert, key, err := ca.Issue(pki.Request{Name: "n1", Region: "r1", Roles: []starling.Role{role}}, time.Now())
		check(err)
		creds, err := pki.Load(ca.CertPEM(), cert, key)
		check(err)
		signed, err := cell.SignFeed(&rpc.Feed{Index: 1, Region: "r1", Revoked: []string{"stolen"}}, creds)
		check(err)
		check(os.WriteFile(feedFile, signed, 0o600))
		var empty bytes.Buffer
		check(raftfsm.New("r1").View().WriteSnapshot(&empty))
		backup, err := raftfsm.ReadBackup(&empty, "r1")
		check(err)
		return AddFeed(backup, feedFile, caFile)
	}
	if _, err := signedBy(starling.RoleMachine); !errors.Is(err, starling.ErrForbidden) {
		t.Errorf("a feed signed by a machine: %v", err)
	}
	file, err := signedBy(starling.RoleServer)
	check(err)
	defer file.Close()
	merged, err := raftfsm.ReadBackup(file, "r1")
	check(err)
	if len(merged.MachinesIn(starling.StandingRevoked)) != 1 {
		t.Error("the feed's revocation is lost")
	}
}

func TestARestoreAcceptsAFeedWhoseSignerHasExpired(t *testing.T) {
	then := time.Now().Add(-2 * pki.DefaultTTL)
	ca, err := pki.NewCA("acme", then)
	if err != nil {
		t.Fatal(err)
	}
	cert, key, err := ca.Issue(pki.Request{Name: "s1", Region: "r1", Roles: []starling.Role{starling.RoleServer}}, then)
	if err != nil {
		t.Fatal(err)
	}
	server, err := pki.Load(ca.CertPEM(), cert, key)
	if err != nil {
		t.Fatal(err)
	}
	signature := server.SignText("feed", []byte("goals"))
	for text, valid := range map[string]bool{"goals": true, "other goals": false} {
		if _, err := (trustVerifier{ca.Trust()}).VerifyText("feed", []byte(text), signature, server.Chain(), time.Now()); (err == nil) != valid {
			t.Errorf("%s: %v", text, err)
		}
	}
}
