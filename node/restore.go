package node

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"slices"
	"sync"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/pki"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/auth/seal"
	"github.com/starlingdeploy/starling/server/auth/secrets"
	"github.com/starlingdeploy/starling/server/raft/reconnect"
	"github.com/starlingdeploy/starling/server/routing/route"
	"github.com/starlingdeploy/starling/transport"
)

// RestoreRisks lists the secrets that a new server could not read, the machines that would not find it, and the region's running servers.
// addr is its QUIC address, and keys are its seal and gossip keys as their files have them.
// newest is the highest index that a surviving machine or another region has seen.
func RestoreRisks(ctx context.Context, state raftfsm.View, as *pki.Credentials, bind, addr string, keys []string) (_ []starling.RestoreChange, newest uint64, err error) {
	region := as.Identity.Region
	unreadable, err := UnreadableSecrets(state, keys)
	if err != nil {
		return nil, 0, err
	}
	endpoint, err := outgoingEndpoint(as, bind)
	if err != nil {
		return nil, 0, err
	}
	defer func() { err = errors.Join(err, endpoint.Close()) }()
	via := &http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, _, addr string) (net.Conn, error) {
		return endpoint.Dial(ctx, addr, transport.KindCell)
	}}
	orphans, newest := reconnect.Orphans(ctx, via, state, raftfsm.New(region).View(), []string{addr})
	running, seen := askOtherRegions(ctx, endpoint, state, addr)
	return slices.Concat(unreadable, orphans, running), max(newest, seen), nil
}

// UnreadableSecrets lists the secrets that keys, in the form that key files have, cannot decrypt.
func UnreadableSecrets(state raftfsm.View, keys []string) ([]starling.RestoreChange, error) {
	return secrets.Unreadable(state, &seal.Sealer{Region: state.Region(), Keys: func(region string) (derived [][]byte, _ error) {
		for _, text := range keys {
			key, err := parseKey("offline folder", text)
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
}

// Identify returns the verified identity of the agent at a QUIC address.
func Identify(ctx context.Context, as *pki.Credentials, bind, addr string) (starling.Identity, error) {
	endpoint, err := outgoingEndpoint(as, bind)
	if err != nil {
		return starling.Identity{}, err
	}
	id, err := endpoint.Identify(ctx, addr)
	return id, errors.Join(err, endpoint.Close())
}

// outgoingEndpoint opens an endpoint that only dials, so its advertised address is unused.
func outgoingEndpoint(as *pki.Credentials, bind string) (*transport.Endpoint, error) {
	return transport.Listen(transport.Config{Bind: net.JoinHostPort(bind, "0"), Advertise: "127.0.0.1", Credentials: as, Logger: slog.New(slog.DiscardHandler)})
}

// askOtherRegions returns the running servers that other regions know for a snapshot's region, apart from own, and the
// highest index that they have seen of it. The region may have been restored or founded again since the snapshot.
func askOtherRegions(ctx context.Context, endpoint *transport.Endpoint, state raftfsm.View, own string) (running []starling.RestoreChange, newest uint64) {
	via := &http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, _, addr string) (net.Conn, error) {
		return endpoint.Dial(ctx, addr, transport.KindControl)
	}}
	var others, known []string
	for _, r := range state.Regions() {
		if r.Name != state.Region() {
			others = append(others, r.Servers...)
		}
	}
	for _, status := range statusesAt(ctx, via, others) {
		known, newest = append(known, status.CallerServers...), max(newest, status.CallerIndex)
	}
	slices.Sort(known)
	known = slices.DeleteFunc(slices.Compact(known), func(addr string) bool { return addr == own })
	for i, status := range statusesAt(ctx, via, known) {
		if status.Region == state.Region() {
			running = append(running, starling.RestoreChange{Effect: starling.RestoreUnknown, Kind: "server", Name: status.Name, Detail: "it runs at " + known[i]})
		}
	}
	return running, newest
}

// statusesAt queries servers concurrently. The status of one that does not answer is empty.
func statusesAt(ctx context.Context, via http.RoundTripper, addrs []string) []rpc.Status {
	ctx, cancel := context.WithTimeout(ctx, route.StatusWithin)
	defer cancel()
	all := make([]rpc.Status, len(addrs))
	var wg sync.WaitGroup
	for i, addr := range addrs {
		wg.Go(func() {
			if status, err := rpc.NewClient(route.To(via, addr)).Status(ctx); err == nil {
				all[i] = status
			}
		})
	}
	wg.Wait()
	return all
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
