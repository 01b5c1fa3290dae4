package seal

import (
	"crypto/aes"
	"crypto/cipher"
	"encoding/json"
	"errors"
	"fmt"
	"io"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// Forms of what is sealed.
const (
	sealedPlain = 0 // the region has no secret of its own
	sealedAES   = 1 // AES-256-GCM (NIST SP 800-38D): the nonce, then the sealed JSON
)

// Keys returns the keys for what a region's servers seal, of 32 bytes each: the first one seals, all of them open.
// They are in the servers' files and nowhere in the state, so that logs, snapshots and backups do not tell them. None:
// what is to be sealed stands in the state as it is.
type Keys func(region string) ([][]byte, error)

// Sealer seals and opens values with the keys of one server.
type Sealer struct {
	Region string
	Keys   Keys // nil: there are none
	Rand   io.Reader
}

// KeysOf returns the keys of a region, as far as this server has them.
func (s *Sealer) KeysOf(region string) ([][]byte, error) {
	if s.Keys == nil {
		return nil, nil
	}
	return s.Keys(region)
}

// Seal makes v unreadable but for servers with the region's key: what a webhook, a sink and an app must
// keep, for a hash cannot sign. name says what it is of, and binds it to that: it opens as nothing else.
func (s *Sealer) Seal(name string, v any) ([]byte, error) {
	text, err := json.Marshal(v)
	if err != nil {
		return nil, fmt.Errorf("seal %s: %w", name, err)
	}
	keys, err := s.KeysOf(s.Region)
	if err != nil {
		return nil, fmt.Errorf("seal %s: %w", name, err)
	}
	if len(keys) == 0 {
		return append([]byte{sealedPlain}, text...), nil
	}
	aead, err := sealing(keys[0])
	if err != nil {
		return nil, fmt.Errorf("seal %s: %w", name, err)
	}
	out := make([]byte, 1+aead.NonceSize(), 1+aead.NonceSize()+len(text)+aead.Overhead())
	out[0] = sealedAES
	if _, err := io.ReadFull(s.Rand, out[1:]); err != nil {
		return nil, fmt.Errorf("seal %s: read randomness: %w", name, err)
	}
	return aead.Seal(out, out[1:], text, sealedAs(s.Region, name)), nil
}

// Open reads what Seal has made into v.
func (s *Sealer) Open(name string, sealed []byte, v any) error {
	if _, err := s.OpenOf(s.Region, name, sealed, v); errors.Is(err, ErrOtherKey) {
		return fmt.Errorf("%w: %w: delete it and create it again", starling.ErrConflict, err)
	} else if err != nil {
		return err
	}
	return nil
}

// ErrOtherKey says that none of this server's keys opens something.
var ErrOtherKey = errors.New("sealed with a gossip key or seal key that this server does not have")

// OpenOf is Open for what a region's servers have sealed. newest reports whether the key is the one that seals now.
func (s *Sealer) OpenOf(region, name string, sealed []byte, v any) (newest bool, err error) {
	if len(sealed) == 0 {
		return false, fmt.Errorf("%s: sealed data is empty: %w", name, starling.ErrCorrupt)
	}
	keys, err := s.KeysOf(region)
	if err != nil {
		return false, fmt.Errorf("open %s: %w", name, err)
	}
	text, with := sealed[1:], -1
	if sealed[0] == sealedAES {
		if text, with, err = unseal(keys, sealedAs(region, name), text); err != nil {
			return false, fmt.Errorf("%s: %w", name, err)
		}
	}
	if err := json.Unmarshal(text, v); err != nil {
		return false, fmt.Errorf("%s: %w: %w", name, starling.ErrCorrupt, err)
	}
	return with == 0 || with < 0 && len(keys) == 0, nil
}

// unseal tries one key after the other, and returns the index of the one that fits.
func unseal(keys [][]byte, as, b []byte) (text []byte, with int, err error) {
	for i, key := range keys {
		aead, keyErr := sealing(key)
		if keyErr != nil {
			return nil, i, keyErr
		}
		if len(b) < aead.NonceSize() {
			return nil, i, starling.ErrCorrupt
		}
		if text, err = aead.Open(nil, b[:aead.NonceSize()], b[aead.NonceSize():], as); err == nil {
			return text, i, nil
		}
	}
	return nil, -1, ErrOtherKey
}

func sealing(key []byte) (cipher.AEAD, error) {
	block, err := aes.NewCipher(key)
	if err != nil {
		return nil, err
	}
	return cipher.NewGCM(block)
}

func sealedAs(region, name string) []byte { return []byte(region + " " + name) }
