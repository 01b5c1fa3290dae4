package cell

import (
	"context"
	"crypto/ecdh"
	"crypto/hpke"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// A machine requests a release's secrets once, through a relay, so the servers need no additional connections and no
// log entry. The request contains a fresh public key and is signed with the machine's certificate. A server checks
// in its state that the machine is a target, encrypts the values to that key (HPKE, RFC 9180: X25519, HKDF-SHA256,
// AES-256-GCM) and signs the ciphertext. Relays can therefore neither read nor forge the response, a recorded one is
// useless, and certificate keys only need to support signing.
const (
	askContext     = "starling/1 secrets asked for"
	answerContext  = "starling/1 secrets told"
	secretsInfo    = "starling/1 secrets of %s for machine %s of %s"
	secretsTimeout = 10 * time.Second // timeout for each relay or server
	maxSecretAsks  = 64               // requests that a relay forwards concurrently
	maxSecretTries = 3                // relays to try before calling a server directly
)

// AskSecrets returns a machine's signed request for an app's secrets, and a function that verifies and decrypts the response.
func AskSecrets(region, machine string, want rpc.SecretVersions, by Signer) (ask rpc.SignedText, read func(rpc.SignedText, Verifier, time.Time) (rpc.SecretValues, error), err error) {
	key, err := hpke.DHKEM(ecdh.X25519()).GenerateKey()
	if err != nil {
		return ask, nil, fmt.Errorf("request secrets: %w", err)
	}
	payload, err := json.Marshal(rpc.SecretsAsk{Region: region, SecretVersions: want, Key: key.PublicKey().Bytes()})
	if err != nil {
		return ask, nil, fmt.Errorf("request secrets: %w", err)
	}
	return signText(askContext, payload, by), func(told rpc.SignedText, v Verifier, at time.Time) (rpc.SecretValues, error) {
		id, err := v.VerifyText(answerContext, told.Payload, told.Signature, told.Chain, at)
		if err == nil && (!id.Has(starling.RoleServer) || id.Region != region) {
			err = fmt.Errorf("%s is not allowed to send secrets to machines in %s: %w", id, region, starling.ErrForbidden)
		}
		if err != nil {
			return nil, fmt.Errorf("secrets of %s: %w", want.App, err)
		}
		text, err := hpke.Open(key, hpke.HKDFSHA256(), hpke.AES256GCM(), hpkeInfo(want.App, machine, region), told.Payload)
		if err != nil {
			return nil, fmt.Errorf("secrets of %s: encrypted for a different recipient: %w", want.App, starling.ErrForbidden)
		}
		var values rpc.SecretValues
		if err := json.Unmarshal(text, &values); err != nil {
			return nil, fmt.Errorf("secrets of %s: %w", want.App, starling.ErrCorrupt)
		}
		return values, nil
	}, nil
}

// OpenAsk verifies that a machine of the region signed a secrets request, and returns the machine and the request.
func OpenAsk(ask rpc.SignedText, region string, by Verifier, at time.Time) (machine starling.Identity, want rpc.SecretsAsk, err error) {
	id, err := by.VerifyText(askContext, ask.Payload, ask.Signature, ask.Chain, at)
	if err != nil {
		return machine, want, fmt.Errorf("secrets request: %w", err)
	}
	if err := json.Unmarshal(ask.Payload, &want); err != nil {
		return machine, want, starling.Invalidf("payload", "not valid JSON: %v", err)
	}
	if !id.Has(starling.RoleMachine) || id.Region != region || want.Region != region {
		return machine, want, fmt.Errorf("secrets request: %s is not a machine in region %s: %w", id, region, starling.ErrForbidden)
	}
	return id, want, nil
}

// TellSecrets encrypts values for the requesting machine, and signs the result.
func TellSecrets(machine string, want *rpc.SecretsAsk, values rpc.SecretValues, by Signer) (rpc.SignedText, error) {
	to, err := hpke.DHKEM(ecdh.X25519()).NewPublicKey(want.Key)
	if err != nil {
		return rpc.SignedText{}, starling.Invalidf("key", "is not an X25519 key: %v", err)
	}
	text, err := json.Marshal(values)
	if err != nil {
		return rpc.SignedText{}, fmt.Errorf("tell secrets: %w", err)
	}
	sealed, err := hpke.Seal(to, hpke.HKDFSHA256(), hpke.AES256GCM(), hpkeInfo(want.App, machine, want.Region), text)
	if err != nil {
		return rpc.SignedText{}, fmt.Errorf("tell secrets: %w", err)
	}
	return signText(answerContext, sealed, by), nil
}

func hpkeInfo(app, machine, region string) []byte {
	return fmt.Appendf(nil, secretsInfo, app, machine, region)
}

func signText(context string, payload []byte, by Signer) rpc.SignedText {
	return rpc.SignedText{Payload: payload, Signature: by.SignText(context, payload), Chain: by.Chain()}
}

// otherRelays returns the live relays, or none if this member is one.
func (m *Member) otherRelays() (relays []starling.Node) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.brain.rank < 0 {
		for _, name := range m.brain.view.relays {
			if n := m.brain.view.living(name); n != nil {
				relays = append(relays, *n)
			}
		}
	}
	return relays
}

// Secrets sends a request from AskSecrets to a server: through a relay, or directly if no relay succeeds.
func (m *Member) Secrets(ctx context.Context, ask rpc.SignedText) (rpc.SignedText, error) {
	relays := m.otherRelays()
	rand.Shuffle(len(relays), func(i, j int) { relays[i], relays[j] = relays[j], relays[i] })
	var failed error
	for _, to := range relays[:min(len(relays), maxSecretTries)] {
		told, err := within(ctx, func(ctx context.Context) (rpc.SignedText, error) { return m.conf.Peers.Secrets(ctx, to, ask) })
		if err == nil || isFinalRejection(err) || ctx.Err() != nil {
			return told, err
		}
		failed = errors.Join(failed, fmt.Errorf("relay %s: %w", to.Name, err)) // its version may not support secrets
	}
	told, err := m.askServers(ctx, ask)
	if err != nil && !isFinalRejection(err) {
		err = rpc.Unavailable(errors.Join(failed, err))
	}
	return told, err
}

// askServers tries a secrets request on each known server in turn.
func (m *Member) askServers(ctx context.Context, ask rpc.SignedText) (rpc.SignedText, error) {
	m.mu.Lock()
	var servers []string
	for i := range m.brain.servers {
		servers = append(servers, m.brain.server(m.brain.rank, i))
	}
	m.mu.Unlock()
	failed := fmt.Errorf("no known servers: %w", starling.ErrUnavailable)
	for i, addr := range servers {
		told, err := within(ctx, func(ctx context.Context) (rpc.SignedText, error) { return m.conf.Servers.Secrets(ctx, addr, ask) })
		if err == nil || isFinalRejection(err) || ctx.Err() != nil {
			return told, err
		}
		if i == 0 {
			failed = nil
		}
		failed = errors.Join(failed, fmt.Errorf("server %s: %w", addr, err))
	}
	return rpc.SignedText{}, failed
}

func within(ctx context.Context, ask func(context.Context) (rpc.SignedText, error)) (rpc.SignedText, error) {
	ctx, cancel := context.WithTimeout(ctx, secretsTimeout)
	defer cancel()
	return ask(ctx)
}

// isFinalRejection reports whether err is a server's final rejection of a secrets request.
func isFinalRejection(err error) bool {
	return rpc.Refused(err) || errors.Is(err, starling.ErrConflict) || starling.IsInvalid(err)
}

// serveSecrets forwards a secrets request to a server and returns the response.
func (m *Member) serveSecrets(r *http.Request, _ starling.Identity) (any, error) {
	select {
	case m.asking <- struct{}{}:
		defer func() { <-m.asking }()
	default:
		return nil, &starling.BusyError{What: "too many secrets requests at this relay", After: time.Second}
	}
	var ask rpc.SignedText
	if err := json.NewDecoder(r.Body).Decode(&ask); err != nil {
		return nil, starling.Invalidf("body", "not valid JSON: %v", err)
	}
	told, err := m.askServers(r.Context(), ask)
	if rpc.Refused(err) || !errors.Is(err, starling.ErrForbidden) {
		return told, err
	}
	return nil, rpc.Unavailable(err)
}
