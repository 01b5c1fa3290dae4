// Package keyfiles names, loads and writes the files that hold a cluster's certificates and keys.
package keyfiles

import (
	"crypto/rand"
	"encoding/base64"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/starlingdeploy/starling/cmd/cli/exit"
	"github.com/starlingdeploy/starling/internal/config/input"
	"github.com/starlingdeploy/starling/pki"
)

// Names of the files that the tls commands write.
const (
	CA      = "ca.pem"
	CAKey   = "ca-key.pem"
	Cert    = "node.pem"
	Key     = "node-key.pem"
	HTTP    = "http.pem"
	HTTPKey = "http-key.pem"

	Enrol    = "enrol.pem"
	EnrolKey = "enrol-key.pem"
	Renew    = "renew.pem"
	RenewKey = "renew-key.pem"
)

// LoadCA reads the CA's certificate and key from dir.
func LoadCA(dir string) (*pki.CA, error) {
	cert, err := input.ReadFile(filepath.Join(dir, CA))
	if err != nil {
		return nil, fmt.Errorf("%w (create one with `starling tls ca create`)", err)
	}
	key, err := input.ReadFile(filepath.Join(dir, CAKey))
	if err != nil {
		return nil, err
	}
	ca, err := pki.LoadCA(cert, key)
	if err != nil {
		return nil, fmt.Errorf("%s, %s: %w", filepath.Join(dir, CA), CAKey, err)
	}
	return ca, nil
}

// WriteNew writes files that must not exist yet; keys are readable by the owner only.
func WriteNew(dir string, files map[string][]byte) error {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	for name := range files {
		if _, err := os.Lstat(filepath.Join(dir, name)); err == nil {
			return exit.With(exit.Usage, filepath.Join(dir, name)+" exists: move it away first, nothing was written")
		}
	}
	for name, content := range files {
		mode := os.FileMode(0o644)
		if strings.HasSuffix(name, "-key.pem") || strings.HasSuffix(name, ".key") {
			mode = 0o600
		}
		if err := os.WriteFile(filepath.Join(dir, name), content, mode); err != nil {
			return err
		}
	}
	return nil
}

// NewGossipKey returns a 32-byte key in base64.
func NewGossipKey() string {
	key := make([]byte, 32)
	rand.Read(key) // never fails
	return base64.StdEncoding.EncodeToString(key)
}

// LoadTrust reads a ca.pem.
func LoadTrust(file string) (*pki.Trust, error) {
	b, err := pki.ReadFile(file)
	if err != nil {
		return nil, err
	}
	trust, err := pki.ParseTrust(b)
	if err != nil {
		return nil, exit.With(exit.Usage, fmt.Sprintf("%s: %v", file, err))
	}
	return trust, nil
}
