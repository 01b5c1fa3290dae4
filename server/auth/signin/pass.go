package signin

import (
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// renewalPrefix marks a renewal token. The signature covers the prefix, so renewal tokens and session secrets are not
// interchangeable.
const renewalPrefix = "str_"

const passContext = "starling/1 session "

// pass is the signed payload of a session secret or renewal token. It is encoded as a prefix followed by dot-separated
// base64 parts: its JSON, the signature, and the server's certificates.
type pass struct {
	ID      string          `json:"id"`
	Person  starling.Person `json:"person"`
	Began   time.Time       `json:"began"`
	Expires time.Time       `json:"expires"`

	// Set only in renewal tokens.
	Issuer  string `json:"issuer,omitempty"`
	Subject string `json:"subject,omitempty"`
	Refresh string `json:"refresh,omitempty"`
	Device  bool   `json:"device,omitempty"` // it belongs to the provider's device client

	region string // of the signer
}

func (p *pass) token() *starling.Token {
	return &starling.Token{ID: p.ID, Name: p.Person.Name, Region: p.region, CreatedAt: p.Began, ExpiresAt: p.Expires, Person: &p.Person}
}

func (s *Sessions) write(prefix string, p *pass) (string, error) {
	text, err := json.Marshal(p)
	if err != nil {
		return "", fmt.Errorf("sign a session: %w", err)
	}
	creds := s.cfg.Credentials()
	var parts []string
	for _, b := range append([][]byte{text, creds.SignText(passContext+prefix, text)}, creds.Chain()...) {
		parts = append(parts, base64.RawURLEncoding.EncodeToString(b))
	}
	out := prefix + strings.Join(parts, ".")
	if len(out) > maxPassBytes {
		return "", refusedf("a session with %d groups is longer than %d bytes: configure the provider to send only the groups that rules use", len(p.Person.Groups), maxPassBytes)
	}
	return out, nil
}

// read decodes a token. It must be signed by a server of this cluster, and be neither expired nor revoked.
func (s *Sessions) read(prefix, text string) (_ *pass, err error) {
	rest, ok := strings.CutPrefix(text, prefix)
	if !ok || len(text) > maxPassBytes {
		return nil, refusedf("not a valid session")
	}
	now, key := s.cfg.Now(), starling.DigestOf([]byte(text))
	p, ok := s.verified.get(key, now)
	if !ok {
		if p, err = s.verify(prefix, rest, now); err != nil {
			return nil, err
		}
		s.verified.put(key, p)
	}
	switch {
	case !now.Before(p.Expires):
		return nil, refusedf("session %s has expired", p.ID)
	case s.cfg.Ended(p.token()):
		return nil, refusedf("session %s was revoked", p.ID)
	}
	return &p, nil
}

func (s *Sessions) verify(prefix, rest string, now time.Time) (p pass, err error) {
	var parts [][]byte
	for part := range strings.SplitSeq(rest, ".") {
		b, err := base64.RawURLEncoding.DecodeString(part)
		if err != nil {
			return p, refusedf("not a valid session")
		}
		parts = append(parts, b)
	}
	if len(parts) < 3 {
		return p, refusedf("not a valid session")
	}
	signer, err := s.cfg.Credentials().VerifyText(passContext+prefix, parts[0], parts[1], parts[2:], verificationTime(prefix, parts[2], now))
	switch {
	case err != nil:
		return p, refusedf("the session was not signed by a server of this cluster (%.200s)", err)
	case !signer.Has(starling.RoleServer):
		return p, refusedf("the session was signed by %s, which is not a server", signer.Name)
	case json.Unmarshal(parts[0], &p) != nil:
		return p, refusedf("not a valid session")
	}
	p.region = signer.Region
	return p, nil
}

// verificationTime returns the time at which the signer's certificate must be valid. A server replaces its certificate
// before it expires, and what it signed until then must last: a secret for MaxTTL, a renewal for MaxSessionAge.
// An expired key gains nothing by a forged renewal, which is useless without a refresh token that the provider accepts.
func verificationTime(prefix string, leaf []byte, now time.Time) time.Time {
	grace := MaxTTL
	if prefix == renewalPrefix {
		grace = starling.MaxSessionAge
	}
	if cert, err := x509.ParseCertificate(leaf); err == nil && now.After(cert.NotAfter) && now.Sub(cert.NotAfter) <= grace {
		return cert.NotAfter
	}
	return now
}

// verified briefly caches verified tokens, because checking their signatures costs more than most requests.
type verified struct {
	mu     sync.Mutex
	since  time.Time
	passes map[starling.Digest]pass
}

func (v *verified) get(key starling.Digest, now time.Time) (pass, bool) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if now.Sub(v.since) > verifiedFor {
		v.since, v.passes = now, map[starling.Digest]pass{}
	}
	p, ok := v.passes[key]
	return p, ok
}

func (v *verified) put(key starling.Digest, p pass) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if len(v.passes) < maxVerified {
		v.passes[key] = p
	}
}
