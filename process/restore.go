package process

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"slices"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/pki"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/reconnect"
	"github.com/starlingdeploy/starling/server/seal"
	"github.com/starlingdeploy/starling/server/secrets"
	"github.com/starlingdeploy/starling/transport"
)

// RestoreRisks lists the secrets that a new server could not read, and the machines that would not find it.
// addr is its QUIC address, and keys are its seal and gossip keys as their files have them.
// newest is the highest index that a surviving machine has seen.
func RestoreRisks(ctx context.Context, state raftfsm.View, as *pki.Credentials, bind, addr string, keys []string) (_ []starling.RestoreChange, newest uint64, err error) {
	region := as.Identity.Region
	unreadable, err := secrets.Unreadable(state, &seal.Sealer{Region: region, Keys: func(region string) (derived [][]byte, _ error) {
		for _, text := range keys {
			key, err := parseKey("--restore", text)
			if err == nil {
				key, err = secretKey(key, region)
			}
			if err != nil {
				return nil, err
			}
			derived = append(derived, key)
		}
		return derived, nil
	}})
	if err != nil {
		return nil, 0, err
	}
	host, _, err := net.SplitHostPort(addr)
	if err != nil {
		return nil, 0, err
	}
	endpoint, err := transport.Listen(transport.Config{Bind: net.JoinHostPort(bind, "0"), Advertise: host, Credentials: as, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		return nil, 0, err
	}
	defer func() { err = errors.Join(err, endpoint.Close()) }()
	via := &http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, _, addr string) (net.Conn, error) {
		return endpoint.Dial(ctx, addr, transport.KindCell)
	}}
	orphans, newest := reconnect.Orphans(ctx, via, state, raftfsm.New(region).View(), []string{addr})
	return slices.Concat(unreadable, orphans), newest, nil
}

// KeyFiles returns the files with a server's gossip key and seal keys, its CA, and the public keys of upgrades. Each may be empty.
func (c *Config) KeyFiles() (gossip, seal, ca, upgrade string) {
	if c.TLS != nil {
		ca = c.TLS.CA
	}
	if c.Upgrade != nil {
		upgrade = c.Upgrade.PublicKey
	}
	if c.Gossip != nil {
		gossip = c.Gossip.KeyFile
	}
	if c.Server != nil {
		seal = c.Server.SealKeyFile
	}
	return gossip, seal, ca, upgrade
}
