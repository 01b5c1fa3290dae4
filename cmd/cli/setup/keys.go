package setup

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/starlingdeploy/starling/internal/config/input"
	"github.com/starlingdeploy/starling/node/doctor"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/pki"
	"github.com/starlingdeploy/starling/server/backup/savedkeys"
)

// The offline folder has two files for each region, with one key on each line and the current one first.
func gossipKeysFile(region string) string { return region + ".gossip.key" }
func sealKeysFile(region string) string   { return region + ".seal.key" }

// namesFile, in the offline folder, has the values of --host with which a region was founded.
func namesFile(region string) string { return region + ".names" }

// savedKeysFile, beside a server's agent file, has the digests of the keys that are known to be in the offline folder,
// for Check, and their IDs, for the agent.
const savedKeysFile = savedkeys.File

// RegionKeys names the files of a server with the keys that a restore needs.
type RegionKeys struct {
	Region       string
	AgentFile    string
	Gossip, Seal string // Seal may be empty
	InlineGossip string // the key itself, if the agent file has it in place of a file
	Keyring      string // of the running server, whose first key is in use; it need not exist
	CA, Upgrade  string // the CA certificates that it trusts; the public keys of upgrades, which may be empty
}

// readKeys returns the keys in a file, or none if it does not exist. It refuses a malformed key, so that none is saved.
func readKeys(file string) ([]string, error) {
	keys, err := readWords(file)
	for i, text := range keys {
		if key, err := base64.StdEncoding.DecodeString(text); err != nil || !slices.Contains([]int{16, 24, 32}, len(key)) {
			return nil, fmt.Errorf("%s: key %d is malformed: put each key on a line of its own, and remove anything else", file, i+1)
		}
	}
	return keys, err
}

// keyFile ends each key with a newline, so that another can be appended. It returns nil without keys.
func keyFile(text []byte) []byte {
	if len(text) == 0 {
		return nil
	}
	return lines(strings.Fields(string(text)))
}

func readWords(file string) ([]string, error) {
	text, err := input.ReadFile(file)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return strings.Fields(string(text)), err
}

func lines(items []string) []byte { return []byte(strings.Join(items, "\n") + "\n") }

func keyDigests(keys []string) (digests []string) {
	for _, key := range keys {
		digests = append(digests, starling.DigestOf([]byte(key)).String())
	}
	return digests
}

// current returns the server's keys by the name of their file in the offline folder.
func (k RegionKeys) current() (map[string][]string, error) {
	gossip, gossipErr := readKeys(k.Gossip)
	seal, sealErr := readKeys(k.Seal)
	if err := errors.Join(gossipErr, sealErr); err != nil {
		return nil, err
	}
	if len(gossip) == 0 {
		gossip = strings.Fields(k.InlineGossip)
	}
	if len(gossip) == 0 || k.Seal != "" && len(seal) == 0 {
		return nil, fmt.Errorf("a key file of %s is missing or empty, or it has no gossip.key_file", k.AgentFile)
	}
	var ring []string
	text, err := os.ReadFile(k.Keyring)
	if err == nil {
		err = json.Unmarshal(text, &ring)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("%s: %w", k.Keyring, err)
	}
	if len(ring) > 0 && ring[0] != gossip[0] { // a rotation has not reached the key file
		gossip = append([]string{ring[0]}, gossip...)
	}
	for _, key := range ring { // a key can be saved before it is used
		if !slices.Contains(gossip, key) {
			gossip = append(gossip, key)
		}
	}
	return map[string][]string{gossipKeysFile(k.Region): gossip, sealKeysFile(k.Region): seal}, nil
}

// Save adds the keys to an offline folder. Earlier keys stay there, because earlier snapshots need them.
func (k RegionKeys) Save(dir string) error {
	files, err := k.current()
	if err != nil {
		return err
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	var saved []string
	for name, keys := range files {
		earlier, err := readKeys(filepath.Join(dir, name))
		if err != nil {
			return err
		}
		if len(keys) == 0 && len(earlier) > 0 { // the gossip key encrypts again, and SnapshotKeys reads only this file
			keys = files[gossipKeysFile(k.Region)]
		}
		saved = append(saved, keys...)
		all := slices.Concat(keys, slices.DeleteFunc(earlier, func(key string) bool { return slices.Contains(keys, key) }))
		if len(all) == 0 {
			continue
		}
		if err := writeFile(filepath.Join(dir, name), lines(all), 0o600, -1); err != nil {
			return err
		}
	}
	ids, err := k.folderIDs(dir)
	if err != nil {
		return err
	}
	return writeFile(filepath.Join(filepath.Dir(k.AgentFile), savedKeysFile), lines(append(keyDigests(saved), ids...)), 0o644, -1)
}

// Check reports whether an offline folder has all that a restore needs. If dir is empty, it uses this host's record
// of the last save.
func (k RegionKeys) Check(dir string) doctor.Finding {
	if err := k.checkAuthority(dir); err != nil {
		return doctor.Finding{Check: "backup", Status: doctor.Warning, Detail: err.Error(), Fix: "find the offline folder that `starling cluster init` wrote"}
	}
	missing, err := k.missing(dir)
	switch {
	case err != nil:
		return doctor.Finding{Check: "backup", Status: doctor.Warning, Detail: err.Error(), Fix: "run this as root"}
	case len(missing) > 0:
		return doctor.Finding{
			Check: "backup", Status: doctor.Warning, Detail: "a restore would lose secrets or hosts: the offline folder may lack " + strings.Join(missing, ", "),
			Fix: "run `starling cluster save-keys DIR` here, and keep its files with the CA key",
		}
	}
	return doctor.Finding{Check: "backup", Status: doctor.OK, Detail: "the gossip and seal keys were saved for region " + k.Region + "; check any other region on one of its servers"}
}

// checkAuthority verifies that an offline folder has the keys of this cluster's CA and upgrades. dir may be empty.
func (k RegionKeys) checkAuthority(dir string) error {
	if dir == "" {
		return nil
	}
	cert, certErr := input.ReadFile(filepath.Join(dir, caFile))
	key, keyErr := input.ReadFile(filepath.Join(dir, CAKeyFile))
	trusted, trustedErr := input.ReadFile(k.CA)
	err := cmp.Or(certErr, keyErr, trustedErr)
	if err == nil {
		_, err = pki.LoadCA(cert, key)
	}
	if err == nil && !hasFirstBlock(trusted, cert) {
		err = errors.New("its CA is not this cluster's")
	}
	if err != nil {
		return fmt.Errorf("a restore from %s would fail: %w", dir, err)
	}
	if k.Upgrade == "" {
		return nil
	}
	public, publicErr := upgradePublicKey(dir)
	accepted, acceptedErr := input.ReadFile(k.Upgrade)
	if err := cmp.Or(publicErr, acceptedErr); err != nil || hasFirstBlock(accepted, public) {
		return err
	}
	return fmt.Errorf("%s lacks this cluster's %s: restored hosts could not upgrade themselves", dir, UpgradeKeyFile)
}

// hasFirstBlock reports whether a PEM file contains the first block of another.
func hasFirstBlock(file, other []byte) bool {
	want, _ := pem.Decode(other)
	for block, rest := pem.Decode(file); block != nil && want != nil; block, rest = pem.Decode(rest) {
		if bytes.Equal(block.Bytes, want.Bytes) {
			return true
		}
	}
	return false
}

func (k RegionKeys) missing(dir string) (names []string, _ error) {
	files, err := k.current()
	if err != nil {
		return nil, err
	}
	saved, err := readWords(filepath.Join(filepath.Dir(k.AgentFile), savedKeysFile))
	if err != nil {
		return nil, err
	}
	if dir != "" {
		gossip, gossipErr := readKeys(filepath.Join(dir, gossipKeysFile(k.Region)))
		seal, sealErr := readKeys(filepath.Join(dir, sealKeysFile(k.Region)))
		if err := errors.Join(gossipErr, sealErr); err != nil {
			return nil, err
		}
		saved = keyDigests(slices.Concat(gossip, seal)) // a restore tries both on secrets
	}
	for name, keys := range files {
		if slices.ContainsFunc(keyDigests(keys), func(d string) bool { return !slices.Contains(saved, d) }) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names, nil
}
