package starling

import (
	"strings"
	"time"
)

// Sessions are signed by a server and kept by their holders. All that a region stores is which have been ended.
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

// BrowserSignIn is a sign-in that goes on in a browser (RFC 6749, section 4.1, with RFC 7636).
type BrowserSignIn struct {
	URL      string `json:"url"`      // where the browser goes
	State    string `json:"state"`    // comes back with the code; an answer with another is not this one's
	Verifier string `json:"verifier"` // a secret, without which the code is of no use
}

// DeviceSignIn is a sign-in that goes on at another device (RFC 8628).
type DeviceSignIn struct {
	URL        string   `json:"url"`
	UserCode   string   `json:"user_code"`   // to be typed in there
	DeviceCode string   `json:"device_code"` // a secret, for the SessionProof
	Interval   Duration `json:"interval"`    // between two tries
	ExpiresIn  Duration `json:"expires_in"`
}

// SessionProof is what a session is given for: exactly one of Code, DeviceCode, Renewal and IDToken.
type SessionProof struct {
	Code        string `json:"code,omitempty"`
	Verifier    string `json:"verifier,omitempty"`     // with Code
	RedirectURI string `json:"redirect_uri,omitempty"` // with Code
	DeviceCode  string `json:"device_code,omitempty"`
	Renewal     string `json:"renewal,omitempty"`
	IDToken     string `json:"id_token,omitempty"` // of a job of CI
}

// Session is the answer to a SessionProof.
type Session struct {
	ID        string   `json:"id,omitempty"` // stays when it is renewed
	Person    Person   `json:"person,omitzero"`
	Secret    string   `json:"secret,omitempty"`     // the bearer token
	ExpiresIn Duration `json:"expires_in,omitempty"` // of Secret; no time of day, for the holder's clock may be wrong
	Renewal   string   `json:"renewal,omitempty"`    // gets the next Secret; empty: sign in again

	Pending  bool `json:"pending,omitempty"`   // nobody has confirmed the device code yet: there is no session, ask again
	SlowDown bool `json:"slow_down,omitempty"` // with Pending: wait 5 s longer from now on
}

// SessionChoice names either one session or all of one person.
type SessionChoice struct {
	ID     string `json:"id,omitempty"`
	Person string `json:"person,omitempty"`
}

// Check refuses a choice that no session can fit.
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

// SignOut records that a session has been ended, or all that a person had begun by then.
type SignOut struct {
	SessionChoice
	Region string    `json:"region"` // that was told
	By     string    `json:"by,omitempty"`
	At     time.Time `json:"at"`
}
