package node

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/starlingdeploy/starling/internal/cluster/enrol"
	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/internal/testenv"
)

func TestTicketIsKept(t *testing.T) {
	dir := t.TempDir()
	if _, err := readTicket(dir); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("without one: %v", err)
	}
	want := rpc.Ticket{Region: "r1", Cell: "c1", Slot: 3, Key: bytes.Repeat([]byte{1}, 32), KeyEpoch: 2, Seeds: []string{"10.0.0.1:7472"}}
	if err := writeTicket(dir, want); err != nil {
		t.Fatal(err)
	}
	if got, err := readTicket(dir); err != nil || got.Cell != "c1" || !bytes.Equal(got.Key, want.Key) || got.KeyEpoch != 2 {
		t.Errorf("%+v, %v", got, err)
	}
	if info, err := os.Stat(filepath.Join(dir, enrol.TicketFile)); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("the file with the key in it: %v, %v", info.Mode(), err)
	}
	for _, bad := range []string{"{", `{"cell":"../x","region":"r1"}`} {
		if err := os.WriteFile(filepath.Join(dir, enrol.TicketFile), []byte(bad), 0o600); err != nil {
			t.Fatal(err)
		}
		testenv.WantError(t, func() error { _, err := readTicket(dir); return err }(), nil, "delete it to have it recreated")
	}
}

func TestCellKeysAreAllDifferent(t *testing.T) {
	region := bytes.Repeat([]byte{7}, 32)
	seen := map[string]string{}
	for what, of := range map[string]struct {
		key          []byte
		region, cell string
		epoch        uint64
	}{
		"one": {region, "r1", "c1", 1}, "another region": {region, "r2", "c1", 1}, "another cell": {region, "r1", "c2", 1},
		"another epoch": {region, "r1", "c1", 2}, "another region's key": {bytes.Repeat([]byte{8}, 32), "r1", "c1", 1},
	} {
		key, err := cellKey(of.key, of.region, of.cell, of.epoch)
		if err != nil || len(key) != 32 {
			t.Fatalf("%s: %x, %v", what, key, err)
		}
		if other, ok := seen[string(key)]; ok {
			t.Errorf("%s has the key of %s", what, other)
		}
		seen[string(key)] = what
	}
}
