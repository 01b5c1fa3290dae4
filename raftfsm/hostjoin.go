package raftfsm

import (
	"fmt"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// TypeHostJoin admits a server, cache or worker.
const TypeHostJoin Type = "host.join"

const maxSealedRegionBytes = 16 << 10

// HostJoin consumes one use of a join token for a host. A retry by the same host consumes none. Result: JoinToken.
type HostJoin struct {
	Token string              `json:"token"`
	Hash  starling.Digest     `json:"hash"`
	Host  starling.JoinedHost `json:"host"`
}

// ProvenToken returns a join token if it is valid and hash matches its secret.
func (v View) ProvenToken(id string, hash starling.Digest, now time.Time) (*starling.JoinToken, error) {
	k, err := proven(v.reader, id, hash, now)
	if err != nil {
		return nil, err
	}
	return k.rec, nil
}

func (t *tx) hostJoin(p *HostJoin) (Result, error) {
	old, err := proven(t.reader, p.Token, p.Hash, t.now)
	if err != nil {
		return Result{}, err
	}
	k := *old.rec
	switch {
	case !k.Privileged():
		return Result{}, fmt.Errorf("%w: join token %s is for machines only", starling.ErrForbidden, k.ID)
	case slices.Contains(k.Hosts, p.Host):
		return Result{JoinToken: old.rec}, nil
	case slices.ContainsFunc(k.Hosts, func(h starling.JoinedHost) bool { return h.Name == p.Host.Name }):
		return Result{}, fmt.Errorf("%w: another host has joined as %s: choose another --name", starling.ErrConflict, p.Host.Name)
	case len(k.Hosts) >= k.MaxUses:
		return Result{}, fmt.Errorf("%w: join token %s is used up: create another with `starling cluster token`", starling.ErrForbidden, k.ID)
	}
	if err := starling.CheckName("name", p.Host.Name); err != nil {
		return Result{}, err
	}
	k.Hosts = append(slices.Clone(k.Hosts), p.Host)
	put(t, tableJoinTokens, old, &row[starling.JoinToken]{rec: &k})
	return Result{JoinToken: &k}, nil
}

func (t *tx) checkHostToken(k *starling.JoinToken) error {
	for i, role := range k.Roles {
		if !slices.Contains(starling.Roles[:], role) || slices.Contains(k.Roles[:i], role) {
			return starling.Invalidf("roles", "%.40q: use server, cache, worker and machine, each once", role)
		}
	}
	switch {
	case len(k.Sealed) > maxSealedRegionBytes, len(k.Sealed) > 0 && len(k.Roles) > 0:
		return starling.Invalidf("sealed", "is only for tokens without roles, and is limited to %d bytes", maxSealedRegionBytes)
	case k.Privileged() && k.ExpiresAt.Sub(t.now) > starling.MaxHostTokenTTL:
		return starling.Invalidf("ttl", "a token for servers, caches or workers can be valid for at most %s", starling.MaxHostTokenTTL)
	case k.Privileged() && (k.MaxUses > starling.MaxHostTokenUses || k.RemoveAfter != 0):
		return starling.Invalidf("uses", "a token for servers, caches or workers is limited to %d hosts, which cannot be ephemeral", starling.MaxHostTokenUses)
	}
	return nil
}
