package seal

import (
	"cmp"
	"encoding/base64"
	"fmt"
	"io"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/webhook"
)

// SecretBytes is how much randomness a generated secret has: 256 bits.
const SecretBytes = 32

// SharedSecret is the secret of a webhook or a sink, with its predecessor during a rotation. Webhooks store it sealed.
type SharedSecret struct {
	Secret string `json:"secret"`
	Old    string `json:"old,omitempty"` // valid until the webhook's OldUntil
}

// Rotate applies the rotation r. During an overlap it replaces the newer secret and keeps the old one, so a rotation
// whose response was lost can be repeated without locking out users of the old secret.
func (secrets *SharedSecret) Rotate(now, oldUntil time.Time, r starling.SecretRotation, newSecret func() (string, error)) (*starling.RotatedSecret, error) {
	overlap, err := r.Check()
	if err != nil {
		return nil, err
	}
	out := &starling.RotatedSecret{}
	if r.Secret == "" && !r.Finish {
		if out.Secret, err = newSecret(); err != nil {
			return nil, err
		}
	}
	if !now.Before(oldUntil) {
		secrets.Old = secrets.Secret
	}
	if overlap == 0 {
		secrets.Old = ""
	} else {
		out.OldUntil = now.Add(overlap).UTC()
	}
	secrets.Secret = cmp.Or(r.Secret, out.Secret, secrets.Secret)
	return out, nil
}

// NewSigningSecret generates a secret in the format of package webhook.
func (s *Sealer) NewSigningSecret() (string, error) {
	key := make([]byte, SecretBytes)
	if _, err := io.ReadFull(s.Rand, key); err != nil {
		return "", fmt.Errorf("generate secret: %w", err)
	}
	return webhook.SecretPrefix + base64.StdEncoding.EncodeToString(key), nil
}
