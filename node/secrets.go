package node

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/cell"
	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/internal/config/input"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// secretsCodec verifies machines' secrets requests and encrypts a server's responses. It implements secrets.Codec.
type secretsCodec struct{ p *Process }

// OpenAsk implements secrets.Codec.
func (c secretsCodec) OpenAsk(ask rpc.SignedText) (starling.Identity, rpc.SecretsAsk, error) {
	if err := c.p.removals.CheckConfirmed(); err != nil { // a removed server's state does not show that its host was revoked
		return starling.Identity{}, rpc.SecretsAsk{}, err
	}
	return cell.OpenAsk(ask, c.p.cfg.region, c.p.endpoint.Credentials(), time.Now())
}

// Tell implements secrets.Codec.
func (c secretsCodec) Tell(machine string, want *rpc.SecretsAsk, values rpc.SecretValues) (rpc.SignedText, error) {
	return cell.TellSecrets(machine, want, values, c.p.endpoint.Credentials())
}

// secretsVia returns a function that fetches an app's secrets through this machine's cell.
func (p *Process) secretsVia(m *cell.Member) func(context.Context, string, map[string]uint64) (map[string][]byte, error) {
	return func(ctx context.Context, app string, versions map[string]uint64) (map[string][]byte, error) {
		ask, read, err := cell.AskSecrets(p.cfg.region, p.cfg.name, rpc.SecretVersions{App: app, Versions: versions}, p.endpoint.Credentials())
		if err != nil {
			return nil, err
		}
		told, err := m.Secrets(ctx, ask)
		if err != nil {
			return nil, err
		}
		values, err := read(told, p.endpoint.Credentials(), time.Now())
		if err != nil { // this machine's clock may be wrong
			return nil, rpc.Unavailable(err)
		}
		return values, nil
	}
}

// maxSealKeys bounds the keys of a seal_key_file, because decryption tries each in turn.
const maxSealKeys = 16

// sealKeys returns the keys that encrypt a region's secrets, newest first. The gossip keys come last and may be the
// only ones, so operators need not distribute another secret. The file is read on each call, so a new key needs no
// restart.
func (p *Process) sealKeys(region string) ([][]byte, error) {
	keys, err := readSealKeys(p.live.Load().server.sealKeyFile)
	if err != nil {
		return nil, err
	}
	keys = slices.Concat(keys, p.pool.OwnKeys(), [][]byte{*p.configuredKey.Load()})
	for i := range keys {
		if keys[i], err = secretKey(keys[i], region); err != nil {
			return nil, fmt.Errorf("server.seal_key_file: %w", err)
		}
	}
	return keys, nil
}

// readSealKeys returns the keys of a seal_key_file, or none if no file is configured.
func readSealKeys(file string) ([][]byte, error) {
	if file == "" {
		return nil, nil
	}
	text, err := input.ReadFile(file)
	if err != nil {
		return nil, fmt.Errorf("server.seal_key_file: %w", err)
	}
	var keys [][]byte
	for n, line := range strings.Fields(string(text)) {
		key, err := parseKey(fmt.Sprintf("server.seal_key_file, key %d", n+1), line)
		if err != nil {
			return nil, err
		}
		keys = append(keys, key)
	}
	if len(keys) == 0 || len(keys) > maxSealKeys {
		return nil, starling.Invalidf("server.seal_key_file", "%s holds %d keys: want 1 to %d", file, len(keys), maxSealKeys)
	}
	return keys, nil
}
