package webhook

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"strconv"
	"strings"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// Headers of Standard Webhooks (https://www.standardwebhooks.com), which GitLab's signing
// tokens use too.
const (
	HeaderID        = "Webhook-Id"
	HeaderTimestamp = "Webhook-Timestamp" // seconds since 1970
	HeaderSignature = "Webhook-Signature" // "v1,BASE64", several separated by spaces
)

// SecretPrefix begins secrets whose rest is a key in base64; all others are keys as they are.
const SecretPrefix = "whsec_"

// Sign returns the signature of a message: HMAC-SHA256 over "ID.TIMESTAMP.BODY".
func Sign(secret, id string, at time.Time, body []byte) string {
	return "v1," + base64.StdEncoding.EncodeToString(signature(keyOf(secret), id, strconv.FormatInt(at.Unix(), 10), body))
}

func signature(key []byte, id, timestamp string, body []byte) []byte {
	mac := hmac.New(sha256.New, key)
	mac.Write([]byte(id + "." + timestamp + "."))
	mac.Write(body)
	return mac.Sum(nil)
}

// keysOf returns the keys that senders make of a secret: openssl -hmac takes its text, and the libraries of Standard
// Webhooks read it as base64, with SecretPrefix or without.
func keysOf(secret string) [][]byte {
	keys := [][]byte{keyOf(secret)}
	if string(keys[0]) != secret {
		return append(keys, []byte(secret))
	}
	if key, err := base64.StdEncoding.DecodeString(secret); err == nil && len(key) >= minKeyBytes {
		return append(keys, key)
	}
	return keys
}

const minKeyBytes = starling.MinHookSecretBytes * 3 / 4

func keyOf(secret string) []byte {
	if text, ok := strings.CutPrefix(secret, SecretPrefix); ok {
		if key, err := base64.StdEncoding.DecodeString(text); err == nil {
			return key
		}
	}
	return []byte(secret)
}
