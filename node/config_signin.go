package node

import (
	"crypto/x509"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/internal/config/input"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/auth/signin"
)

const signInBlock = "server.sign_in"

// SignInBlock configures who can sign in to a server.
type SignInBlock struct {
	Issuer           string   `hcl:"issuer,optional"`
	ClientID         string   `hcl:"client_id,optional"`
	ClientSecretFile string   `hcl:"client_secret_file,optional"`
	Scopes           []string `hcl:"scopes,optional"`
	NameClaim        string   `hcl:"name_claim,optional"`
	GroupsClaim      string   `hcl:"groups_claim,optional"`
	CA               string   `hcl:"ca,optional"`
	TTL              string   `hcl:"ttl,optional"`
	MaxAge           string   `hcl:"max_age,optional"`

	DeviceClientID         string  `hcl:"device_client_id,optional"`
	DeviceClientSecretFile string  `hcl:"device_client_secret_file,optional"`
	Prompt                 *string `hcl:"prompt,optional"`

	CI       []CIBlock            `hcl:"ci,block"`
	Machines []MachineIssuerBlock `hcl:"machine,block"`
}

// CIBlock is a signin.CI.
type CIBlock struct {
	Name         string   `hcl:"name,label"`
	Kind         string   `hcl:"kind,optional"`
	Issuer       string   `hcl:"issuer,optional"`
	Audience     string   `hcl:"audience"`
	OwnerID      string   `hcl:"owner_id,optional"`
	OwnerIDs     []string `hcl:"owner_ids,optional"`
	Repositories []string `hcl:"repositories"`
	Branches     []string `hcl:"branches"`
}

// signInFields lists the fields of the sign_in block, all of which are reloadable.
func signInFields() []string {
	names := []string{"issuer", "client_id", "client_secret_file", "scopes", "name_claim", "groups_claim", "ca", "ttl", "max_age", "ci", "device_client_id", "device_client_secret_file", "prompt", "machine"}
	for i := range names {
		names[i] = signInBlock + "." + names[i]
	}
	return names
}

type signInSettings struct {
	trust              signin.Trust // without the client secrets and CAs, which load reads from files
	secretFile, caFile string
	deviceSecretFile   string
}

func (b *SignInBlock) read() (s signInSettings, err error) {
	if b == nil {
		return s, nil
	}
	s.secretFile, s.caFile = b.ClientSecretFile, b.CA
	if s.deviceSecretFile = b.DeviceClientSecretFile; s.deviceSecretFile != "" && b.DeviceClientID == "" {
		return s, starling.Invalidf(signInBlock+".device_client_secret_file", "needs device_client_id")
	}
	t := &s.trust
	if t.TTL, err = sessionTime("ttl", b.TTL, signin.DefaultTTL, time.Second, signin.MaxTTL); err != nil {
		return s, err
	}
	if t.MaxAge, err = sessionTime("max_age", b.MaxAge, signin.DefaultMaxAge, t.TTL, starling.MaxSessionAge); err != nil {
		return s, err
	}
	if t.Machines, err = readMachineIssuers(b.Machines); err != nil {
		return s, err
	}
	if b.Issuer+b.ClientID+b.ClientSecretFile+b.DeviceClientID != "" || len(b.CI)+len(b.Machines) == 0 {
		t.Provider = &signin.Provider{
			Issuer: b.Issuer, ClientID: b.ClientID, Scopes: b.Scopes, NameClaim: b.NameClaim, GroupsClaim: b.GroupsClaim,
			DeviceClientID: b.DeviceClientID, Prompt: b.Prompt,
		}
		if err := t.Provider.Finish(signInBlock); err != nil {
			return s, err
		}
	}
	for _, block := range b.CI {
		ci, field := signin.CI(block), signInBlock+".ci."+block.Name
		if slices.ContainsFunc(t.CI, func(o signin.CI) bool { return o.Name == ci.Name }) {
			return s, starling.Invalidf(field, "is defined twice: rename one and set its kind")
		}
		if err := ci.Finish(field); err != nil {
			return s, err
		}
		t.CI = append(t.CI, ci)
	}
	return s, nil
}

func sessionTime(field, text string, usual, least, most time.Duration) (time.Duration, error) {
	if text == "" {
		return usual, nil
	}
	d, err := time.ParseDuration(text)
	if err != nil || d < least || d > most {
		return 0, starling.Invalidf(signInBlock+"."+field, "%q: want a duration between %s and %s", text, least, most)
	}
	return d, nil
}

// load returns the trust settings, with the client secrets and CAs read from their files.
func (s *signInSettings) load() (signin.Trust, error) {
	t := s.trust
	if t.Provider != nil {
		t.Provider = new(*t.Provider)
		var err error
		if t.Provider.ClientSecret, err = readClientSecret("client_secret_file", s.secretFile); err != nil {
			return t, err
		}
		if t.Provider.DeviceClientSecret, err = readClientSecret("device_client_secret_file", s.deviceSecretFile); err != nil {
			return t, err
		}
	}
	if s.caFile != "" {
		b, err := input.ReadFile(s.caFile)
		if err == nil {
			t.Roots, err = x509.SystemCertPool()
		}
		if err != nil {
			return t, ofField(signInBlock+".ca", err)
		}
		if !t.Roots.AppendCertsFromPEM(b) {
			return t, starling.Invalidf(signInBlock+".ca", "%s contains no PEM certificate", s.caFile)
		}
	}
	return t, nil
}

// readClientSecret returns "" if the field names no file.
func readClientSecret(field, file string) (string, error) {
	if file == "" {
		return "", nil
	}
	b, err := input.ReadFile(file)
	if err != nil {
		return "", ofField(signInBlock+"."+field, err)
	}
	secret := input.Credential(string(b))
	if secret == "" {
		return "", starling.Invalidf(signInBlock+"."+field, "%s is empty: put the secret in it, or remove the setting", file)
	}
	return secret, nil
}

// sessions creates this server's session manager, whose settings follow reloads.
func (p *Process) sessions(fsm *raftfsm.FSM) (*signin.Sessions, error) {
	sessions := signin.New(signin.Config{
		Credentials: p.Credentials, Now: time.Now, Logger: p.log.With("part", "sign-in"),
		Ended:      func(t *starling.Token) bool { return fsm.View().SignedOut(t) },
		UsedGroups: func() map[string]bool { return fsm.View().UsedGroups() }, ClientCert: p.cfg.clientCert,
	})
	take := func(s *settings) error {
		t, err := s.server.signIn.load()
		if err == nil {
			sessions.Believe(t)
		}
		return err
	}
	p.onReload(take, signInFields()...)
	return sessions, take(p.cfg)
}
