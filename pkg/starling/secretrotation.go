package starling

import (
	"strings"
	"time"
)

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
