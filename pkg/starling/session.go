package starling

import (
	"strings"
	"time"
)

// Prefixes and limits of sessions. A server signs a session and the client stores it; regions store only sign-outs.
const (
	SessionSecretPrefix = "sts_"             // begins a session's bearer secret
	SessionIDPrefix     = "s-"               // begins its ID
	MaxSessionAge       = 7 * 24 * time.Hour // since the sign-in, however often it was renewed
	MaxPersonNameBytes  = 200
)

// SignInOffer says how people sign in at a server.
type SignInOffer struct {
	Issuer string `json:"issuer,omitempty"` // of the identity provider; empty: there is none
}

// BrowserSignIn is a pending authorization code flow with PKCE (RFC 6749, section 4.1, and RFC 7636).
type BrowserSignIn struct {
	URL      string `json:"url"`      // to open in the browser
	State    string `json:"state"`    // must match the state that is returned with the code
	Verifier string `json:"verifier"` // the secret PKCE verifier, needed to redeem the code
}

// DeviceSignIn is a pending device authorization flow (RFC 8628).
type DeviceSignIn struct {
	URL        string   `json:"url"`
	UserCode   string   `json:"user_code"`   // the user enters it at URL
	DeviceCode string   `json:"device_code"` // a secret, for the SessionProof
	Interval   Duration `json:"interval"`    // the polling interval
	ExpiresIn  Duration `json:"expires_in"`
}

// SessionProof is the credential to exchange for a session: exactly one of Code, DeviceCode, Renewal and IDToken.
type SessionProof struct {
	Code        string `json:"code,omitempty"`
	Verifier    string `json:"verifier,omitempty"`     // with Code
	RedirectURI string `json:"redirect_uri,omitempty"` // with Code
	DeviceCode  string `json:"device_code,omitempty"`
	Renewal     string `json:"renewal,omitempty"`
	IDToken     string `json:"id_token,omitempty"` // a CI job's OpenID Connect token
}

// Session is the answer to a SessionProof.
type Session struct {
	ID        string   `json:"id,omitempty"` // stays when it is renewed
	Person    Person   `json:"person,omitzero"`
	Secret    string   `json:"secret,omitempty"`     // the bearer token
	ExpiresIn Duration `json:"expires_in,omitempty"` // lifetime of Secret; relative, because the client's clock may be wrong
	Renewal   string   `json:"renewal,omitempty"`    // exchanged for the next Secret; empty: sign in again

	Pending  bool `json:"pending,omitempty"`   // nobody has confirmed the device code yet: there is no session, ask again
	SlowDown bool `json:"slow_down,omitempty"` // with Pending: wait 5 s longer from now on
}

// SessionChoice selects either one session or all sessions of one person.
type SessionChoice struct {
	ID     string `json:"id,omitempty"`
	Person string `json:"person,omitempty"`
}

// Check validates the selection.
func (c SessionChoice) Check() error {
	switch {
	case (c.ID == "") == (c.Person == ""):
		return WithHint("id", "specify a session ID or a person", "want exactly one of id and person")
	case len(c.Person) > MaxPersonNameBytes:
		return WithHint("person", "use the name as shown in the history", "is longer than %d bytes", MaxPersonNameBytes)
	case c.ID != "" && (!strings.HasPrefix(c.ID, SessionIDPrefix) || len(c.ID) > 64):
		return WithHint("id", "a session ID begins with "+SessionIDPrefix, "%.70q is not a session ID", c.ID)
	}
	return nil
}

// SignOut records the revocation of one session, or of all sessions that a person had started by At.
type SignOut struct {
	SessionChoice
	Region string    `json:"region"` // the region that received the request
	By     string    `json:"by,omitempty"`
	At     time.Time `json:"at"`
}
