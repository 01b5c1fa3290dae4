package starling

import (
	"crypto/sha256"
	"encoding/hex"
	"strings"
	"time"
)

// MaxGossipKeys bounds a region's keyring: each key is tried on what another has encrypted.
const MaxGossipKeys = 8

// GossipKeyID names a gossip key without telling it.
func GossipKeyID(key []byte) string {
	sum := sha256.Sum256(append([]byte("starling/1 gossip key "), key...))
	return hex.EncodeToString(sum[:6])
}

// Keyring is what the servers, caches and workers of a region say of their gossip keys.
type Keyring struct {
	Members  int         `json:"members" doc:"That were asked"`
	Keys     []GossipKey `json:"keys"`
	Warnings []string    `json:"warnings"`
}

// GossipKey is one key of a Keyring.
type GossipKey struct {
	ID         string `json:"id"`
	Installed  int    `json:"installed" doc:"Members that hold it"`
	InUse      int    `json:"in_use" doc:"Members that encrypt with it"`
	Configured int    `json:"configured" doc:"Members whose agent file names it"`
}

// KeyStep is a step of a gossip key's rotation.
type KeyStep string

// The steps, in their order.
const (
	KeyInstall KeyStep = "install"
	KeyUse     KeyStep = "use"
	KeyRemove  KeyStep = "remove"
)

// KeyringChange is what an operator asks of a keyring.
type KeyringChange struct {
	Step KeyStep `json:"step" doc:"install, use or remove"`
	Key  string  `json:"key" doc:"base64 of 16, 24 or 32 bytes, or the ID of a key that is installed"`
}

// Bounds of the time for which the old secret of a webhook or a sink counts beside the new one.
const (
	DefaultSecretOverlap = 24 * time.Hour
	MaxSecretOverlap     = 30 * 24 * time.Hour
)

// SecretRotation asks for another secret of a webhook or a sink.
type SecretRotation struct {
	Secret  string `json:"secret,omitempty" doc:"the new secret or token, for a slack sink the new URL; leave it out to have one made"`
	Overlap string `json:"overlap,omitempty" doc:"for how long the old secret counts too, 0s to 720h; leave it out for 24h"`
	Finish  bool   `json:"finish,omitempty" doc:"true to end the overlap now, and keep the secret"`
}

// Check refuses what is no rotation, and returns its overlap.
func (r *SecretRotation) Check() (time.Duration, error) {
	switch {
	case r.Finish && (r.Secret != "" || r.Overlap != ""):
		return 0, WithHint("finish", "leave out secret and overlap", "does not change the secret")
	case strings.ContainsAny(r.Secret, "\r\n"):
		return 0, WithHint("secret", "remove the line break", "must be one line")
	case r.Finish:
		return 0, nil
	case r.Overlap == "":
		return DefaultSecretOverlap, nil
	}
	d, err := time.ParseDuration(r.Overlap)
	if err != nil || d < 0 || d > MaxSecretOverlap {
		return 0, WithHint("overlap", "use a duration like 24h, or 0s if the secret has leaked", "%.40q is not between 0s and %.0fh", r.Overlap, MaxSecretOverlap.Hours())
	}
	return d, nil
}

// RotatedSecret is what became of a SecretRotation.
type RotatedSecret struct {
	Secret   string    `json:"secret,omitempty" doc:"Shown this once; empty if it was given"`
	OldUntil time.Time `json:"old_until,omitzero" doc:"Until when the old secret counts; absent: no longer"`
}
