package cli

import (
	"crypto/rand"
	"encoding/base64"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/starlingdeploy/starling/internal/config/input"
	"github.com/starlingdeploy/starling/pki"
)

// Names of the files that the tls commands write.
const (
	caFile      = "ca.pem"
	caKeyFile   = "ca-key.pem"
	certFile    = "node.pem"
	keyFile     = "node-key.pem"
	httpFile    = "http.pem"
	httpKeyFile = "http-key.pem"

	enrolFile    = "enrol.pem"
	enrolKeyFile = "enrol-key.pem"
	renewFile    = "renew.pem"
	renewKeyFile = "renew-key.pem"
)

func loadCA(dir string) (*pki.CA, error) {
	cert, err := input.ReadFile(filepath.Join(dir, caFile))
	if err != nil {
		return nil, fmt.Errorf("%w (create one with `starling tls ca create`)", err)
	}
	key, err := input.ReadFile(filepath.Join(dir, caKeyFile))
	if err != nil {
		return nil, err
	}
	ca, err := pki.LoadCA(cert, key)
	if err != nil {
		return nil, fmt.Errorf("%s, %s: %w", filepath.Join(dir, caFile), caKeyFile, err)
	}
	return ca, nil
}

// writeNew writes files that must not exist yet; keys are readable by the owner only.
func writeNew(dir string, files map[string][]byte) error {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	for name := range files {
		if _, err := os.Lstat(filepath.Join(dir, name)); err == nil {
			return &exitError{exitUsage, filepath.Join(dir, name) + " exists: move it away first, nothing was written"}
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

// newGossipKey returns a 32-byte key in base64.
func newGossipKey() string {
	key := make([]byte, 32)
	rand.Read(key) // never fails
	return base64.StdEncoding.EncodeToString(key)
}

func loadTrust(file string) (*pki.Trust, error) {
	b, err := pki.ReadFile(file)
	if err != nil {
		return nil, err
	}
	trust, err := pki.ParseTrust(b)
	if err != nil {
		return nil, &exitError{exitUsage, fmt.Sprintf("%s: %v", file, err)}
	}
	return trust, nil
}
