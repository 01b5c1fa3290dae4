// Package savedkeys records which of a server's keys are known to be in the offline folder.
//
// The commands that write the folder list its keys in a file beside the agent file. Servers exchange these lists through
// their leader, and each keeps what concerns its own keys in its data directory. None of it is in Raft, so a restore of an
// older state does not change it.
package savedkeys

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/google/renameio/v2"
)

const (
	// File is the record beside the agent file. It has one ID on each line, and no secrets.
	File = "saved-keys"
	// Fix tells an operator how to save keys.
	Fix = "run `starling cluster save-keys DIR` on one server; after a CA rotation, first put the new CA's files into the offline folder"

	learnedFile = "saved-keys.region"
)

// Kind is the purpose for which a restore would use a key.
type Kind string

// The kinds. A gossip key is also of kind Encryption in a region without seal keys.
const (
	Encryption Kind = "encryption"
	Gossip     Kind = "gossip"
	CA         Kind = "CA"
)

// ID identifies a key, or a CA by its DER certificate, without revealing it.
func (k Kind) ID(key []byte) string {
	return fmt.Sprintf("%s:%x", k, sha256.Sum256(append([]byte("starling/1 saved key "), key...)))
}

// Record is one server's knowledge.
type Record struct {
	ConfigDir, DataDir string
	Needed             func() ([]string, error) // the IDs of the keys that a restore would need now
}

// read treats an unreadable file as empty, because 0.4.0 wrote File for root only.
func read(dir, name string) ([]string, error) {
	text, err := os.ReadFile(filepath.Join(dir, name))
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrPermission) {
		return nil, nil
	}
	return strings.Fields(string(text)), err
}

// Saved returns the IDs that this server knows to be saved.
func (r *Record) Saved() ([]string, error) {
	own, ownErr := read(r.ConfigDir, File)
	learned, err := read(r.DataDir, learnedFile)
	return append(learned, own...), errors.Join(ownErr, err)
}

// Learn durably adds the needed keys among saved. Calls must not overlap.
func (r *Record) Learn(saved []string) error {
	needed, neededErr := r.Needed()
	learned, err := read(r.DataDir, learnedFile)
	if err := errors.Join(neededErr, err); err != nil {
		return err
	}
	known := slices.Concat(learned, saved)
	next := slices.DeleteFunc(needed, func(id string) bool { return !slices.Contains(known, id) })
	if slices.Equal(next, learned) {
		return nil
	}
	return renameio.WriteFile(filepath.Join(r.DataDir, learnedFile), []byte(strings.Join(next, "\n")+"\n"), 0o600)
}

// Check returns an error unless each needed key is in the record or among the IDs that others have reported.
func (r *Record) Check(reported []string) error {
	needed, neededErr := r.Needed()
	saved, err := r.Saved()
	if err := errors.Join(neededErr, err); err != nil {
		return fmt.Errorf("cannot tell whether the keys are saved: %w", err)
	}
	var names []string
	for _, id := range needed {
		if kind, _, _ := strings.Cut(id, ":"); !slices.Contains(saved, id) && !slices.Contains(reported, id) {
			names = append(names, kind+" key")
		}
	}
	if len(names) == 0 {
		return nil
	}
	return fmt.Errorf("a restore may fail, because the offline folder is not known to have the region's current %s",
		strings.Join(slices.Compact(names), " and "))
}
