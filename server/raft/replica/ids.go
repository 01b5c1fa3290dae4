package replica

import (
	"encoding/base32"
	"fmt"
	"io"
)

var base32Lower = base32.NewEncoding("abcdefghijklmnopqrstuvwxyz234567").WithPadding(base32.NoPadding)

// NewID returns prefix and twelve random characters: 60 bits.
func (r *Replica) NewID(prefix string) (string, error) {
	text, err := r.Random(8)
	return prefix + text[:min(12, len(text))], err
}

// Random returns n random bytes in lower-case base 32.
func (r *Replica) Random(n int) (string, error) {
	b := make([]byte, n)
	if _, err := io.ReadFull(r.Rand, b); err != nil {
		return "", fmt.Errorf("read randomness: %w", err)
	}
	return base32Lower.EncodeToString(b), nil
}
