package upgrade

import (
	"crypto/ed25519"
	"crypto/sha256"
	"crypto/x509"
	"debug/elf"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// An upgrade's artifact has one directory for each platform, such as linux-amd64, with these files.
const (
	binaryName    = "starling"
	signatureName = "starling.sig"
)

// NewKey returns a signing key and its public key, in PEM.
func NewKey() (privatePEM, publicPEM []byte, err error) {
	public, private, err := ed25519.GenerateKey(nil)
	if err != nil {
		return nil, nil, err
	}
	privateDER, privateErr := x509.MarshalPKCS8PrivateKey(private)
	publicDER, publicErr := x509.MarshalPKIXPublicKey(public)
	return pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: privateDER}),
		pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: publicDER}), errors.Join(privateErr, publicErr)
}

// ParsePrivateKey reads the first result of NewKey.
func ParsePrivateKey(text []byte) (ed25519.PrivateKey, error) {
	if block, _ := pem.Decode(text); block != nil {
		if parsed, err := x509.ParsePKCS8PrivateKey(block.Bytes); err == nil {
			if key, ok := parsed.(ed25519.PrivateKey); ok {
				return key, nil
			}
		}
	}
	return nil, errors.New("not a PEM-encoded Ed25519 private key")
}

// ParsePublicKeys reads one or more public keys.
func ParsePublicKeys(text []byte) (keys []ed25519.PublicKey, _ error) {
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		parsed, err := x509.ParsePKIXPublicKey(block.Bytes)
		key, ok := parsed.(ed25519.PublicKey)
		if err != nil || !ok {
			return nil, fmt.Errorf("it contains a %.40s that is not an Ed25519 public key", block.Type)
		}
		keys = append(keys, key)
	}
	if len(keys) == 0 {
		return nil, errors.New("it contains no PEM-encoded public key")
	}
	return keys, nil
}

func signedText(platform string, binary starling.Digest) []byte {
	return []byte("starling/1 upgrade\n" + platform + "\n" + binary.String())
}

// Bundle copies a binary into the directory of an artifact and signs it. It returns the binary's platform.
func Bundle(dir, file string, key ed25519.PrivateKey) (platform string, err error) {
	program, err := elf.Open(file)
	if err != nil {
		return "", fmt.Errorf("%s is not a Linux executable: %w", file, err)
	}
	arch := map[elf.Machine]string{elf.EM_X86_64: "amd64", elf.EM_AARCH64: "arm64"}[program.Machine]
	if err := program.Close(); err != nil {
		return "", err
	}
	if arch == "" {
		return "", fmt.Errorf("%s is for %s: only amd64 and arm64 are supported", file, program.Machine)
	}
	platform = "linux-" + arch
	if err := os.Mkdir(filepath.Join(dir, platform), 0o755); err != nil {
		return "", fmt.Errorf("%s: give one file for %s: %w", file, platform, err)
	}
	digest, err := copyBinary(filepath.Join(dir, platform, binaryName), file)
	if err != nil {
		return "", err
	}
	return platform, os.WriteFile(filepath.Join(dir, platform, signatureName), ed25519.Sign(key, signedText(platform, digest)), 0o644)
}

// copyBinary copies a file, syncs the copy, and returns its digest.
func copyBinary(to, from string) (starling.Digest, error) {
	out, err := os.OpenFile(to, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o755)
	if err != nil {
		return starling.Digest{}, err
	}
	digest, err := digestOf(from, out)
	return digest, errors.Join(err, out.Sync(), out.Close())
}

func digestOf(file string, copyTo io.Writer) (starling.Digest, error) {
	in, err := os.Open(file)
	if err != nil {
		return starling.Digest{}, err
	}
	hash := sha256.New()
	_, err = io.Copy(io.MultiWriter(hash, copyTo), in)
	return starling.Digest(hash.Sum(nil)), errors.Join(err, in.Close())
}
