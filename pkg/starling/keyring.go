package starling

import (
	"crypto/sha256"
	"encoding/hex"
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
