package node

import (
	"bytes"
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/cell"
	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/internal/config/input"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// confidant verifies machines' secrets requests and encrypts a server's responses. It implements secrets.Codec.
type confidant struct{ p *Process }

// OpenAsk implements secrets.Codec.
func (c confidant) OpenAsk(ask rpc.SignedText) (starling.Identity, rpc.SecretsAsk, error) {
	if err := c.p.removals.CheckConfirmed(); err != nil { // a removed server's state does not show that its host was revoked
		return starling.Identity{}, rpc.SecretsAsk{}, err
	}
	return cell.OpenAsk(ask, c.p.cfg.region, c.p.endpoint.Credentials(), time.Now())
}

// Tell implements secrets.Codec.
func (c confidant) Tell(machine string, want *rpc.SecretsAsk, values rpc.SecretValues) (rpc.SignedText, error) {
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

// keyringFile returns the path of the region's saved gossip keys. A process that is only a machine has none: it
// joins the region's pool only briefly, and would miss rotations.
func (s *settings) keyringFile() string {
	if s.onlyMachine {
		return ""
	}
	return filepath.Join(s.dataDir, "keyring.json")
}

// joinRegion opens the region's pool.
func (p *Process) joinRegion() error {
	key, err := p.cfg.gossip.readKey()
	if err != nil {
		return err
	}
	if p.pool, err = p.openRegion(key, p.ownRoles()...); err != nil {
		return err
	}
	p.configuredKey.Store(&key)
	if warning := p.keyWarning(); warning != "" {
		p.log.Warn(warning)
	}
	return nil
}

// rereadGossipKey reloads and announces the configured gossip key. The key file may have changed even if the agent
// file has not.
func (p *Process) rereadGossipKey(out *Reloaded) {
	key, err := p.live.Load().gossip.readKey()
	if err == nil {
		p.configuredKey.Store(&key)
		err = p.pool.SetConfigured(key)
	}
	if err != nil {
		out.Failed = append(out.Failed, err.Error())
	} else if warning := p.keyWarning(); warning != "" {
		out.Warnings = append(out.Warnings, warning)
	}
}

// keyWarning returns a warning if the configured gossip key is not the one in use. A member cannot switch keys on
// its own, because the others could not decrypt its messages.
func (p *Process) keyWarning() string {
	configured, inUse := *p.configuredKey.Load(), p.pool.OwnKeys()[0]
	if bytes.Equal(configured, inUse) {
		return ""
	}
	return fmt.Sprintf("the agent file specifies gossip key %s, but key %s is in use: put that key in the file, or change the region's key with "+
		"`starling operator gossip keyring install` and `use`; if the region changed it while this process was offline, delete %s and restart",
		starling.GossipKeyID(configured), starling.GossipKeyID(inUse), p.cfg.keyringFile())
}
