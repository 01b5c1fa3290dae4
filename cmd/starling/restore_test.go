//go:build linux

package main

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/starlingdeploy/starling"
	"github.com/starlingdeploy/starling/cell"
	"github.com/starlingdeploy/starling/pki"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/rpc"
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
	flags := restoreFlags{feed: filepath.Join(t.TempDir(), "feed.json"), ca: filepath.Join(t.TempDir(), "ca.pem")}
	check(os.WriteFile(flags.ca, ca.CertPEM(), 0o600))
	signedBy := func(role starling.Role) (*os.File, error) {
		cert, key, err := ca.Issue(pki.Request{Name: "n1", Region: "r1", Roles: []starling.Role{role}}, time.Now())
		check(err)
		creds, err := pki.Load(ca.CertPEM(), cert, key)
		check(err)
		signed, err := cell.SignFeed(&rpc.Feed{Index: 1, Region: "r1", Revoked: []string{"stolen"}}, creds)
		check(err)
		check(os.WriteFile(flags.feed, signed, 0o600))
		var empty bytes.Buffer
		check(raftfsm.New("r1").View().WriteSnapshot(&empty))
		backup, err := raftfsm.ReadBackup(&empty, "r1")
		check(err)
		return flags.addFeed(backup)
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
