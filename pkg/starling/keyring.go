package starling

import (
	"crypto/sha256"
	"encoding/hex"
	"strings"
	"time"
)

// MaxGossipKeys bounds a region's keyring, because decrypting a message may try every key.
const MaxGossipKeys = 8

// GossipKeyID returns an identifier for a gossip key that does not reveal the key.
func GossipKeyID(key []byte) string {
	sum := sha256.Sum256(append([]byte("starling/1 gossip key "), key...))
	return hex.EncodeToString(sum[:6])
}

// Keyring summarizes the gossip keys that a region's servers, caches and workers report.
type Keyring struct {
	Members  int         `json:"members" doc:"Number of members queried"`
	Keys     []GossipKey `json:"keys"`
	Warnings []string    `json:"warnings"`
}

// GossipKey is one key of a Keyring.
type GossipKey struct {
	ID         string `json:"id"`
	Installed  int    `json:"installed" doc:"Number of members that have the key installed"`
	InUse      int    `json:"in_use" doc:"Number of members that encrypt with the key"`
	Configured int    `json:"configured" doc:"Number of members whose agent file specifies the key"`
}

// KeyStep is a step of a gossip key's rotation.
type KeyStep string

// Values of KeyStep, in the order of a rotation.
const (
	KeyInstall KeyStep = "install"
	KeyUse     KeyStep = "use"
	KeyRemove  KeyStep = "remove"
)

// KeyringChange is a request to install, use or remove a gossip key.
type KeyringChange struct {
	Step KeyStep `json:"step" doc:"install, use or remove"`
	Key  string  `json:"key" doc:"A base64-encoded key of 16, 24 or 32 bytes, or the ID of an installed key"`
}

// Default and maximum time for which the old secret of a webhook or sink stays valid after a rotation.
const (
	DefaultSecretOverlap = 24 * time.Hour
	MaxSecretOverlap     = 30 * 24 * time.Hour
)

// SecretRotation is a request to replace the secret of a webhook or sink.
type SecretRotation struct {
	Secret  string `json:"secret,omitempty" doc:"The new secret or token, or the new URL for a slack sink. Omit to generate a secret"`
	Overlap string `json:"overlap,omitempty" doc:"How long the old secret remains valid, 0s to 720h. Defaults to 24h"`
	Finish  bool   `json:"finish,omitempty" doc:"If true, end the overlap now and keep the current secret"`
}

// Check validates the request, and returns how long the old secret stays valid.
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

// RotatedSecret is the response to a SecretRotation.
type RotatedSecret struct {
	Secret   string    `json:"secret,omitempty" doc:"The new secret, returned only once; empty if the caller supplied it"`
	OldUntil time.Time `json:"old_until,omitzero" doc:"When the old secret expires; absent if it is no longer valid"`
}
