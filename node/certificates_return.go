package node

import (
	"context"
	"crypto/ed25519"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/starlingdeploy/starling/internal/base/retry"
	"github.com/starlingdeploy/starling/internal/cluster/enrol"
	"github.com/starlingdeploy/starling/internal/cluster/membership"
	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/pki"
	"github.com/starlingdeploy/starling/server/raft/raftnode"
)

// A cache or worker whose certificate has expired cannot open a control stream. It announces the expiry in the region's
// gossip, which proves that it has the gossip key, and sends its certificate on an enrolment stream. The new certificate is
// for the same key, so it is of no use to anyone else.

// renewsAfterExpiry reports whether this process may renew an expired certificate in this way: it is a cache or worker,
// and not a server.
func (s *settings) renewsAfterExpiry() bool { return s.server == nil && !s.onlyMachine }

// isRefusal reports whether a request for a certificate would fail again, even with a correct clock.
func isRefusal(err error) bool {
	return errors.Is(err, starling.ErrForbidden) && !errors.Is(err, starling.ErrClock)
}

// renewIfExpired gets a cache or worker a valid certificate before its roles start. It waits for the servers until ctx ends.
func (p *Process) renewIfExpired(ctx context.Context) error {
	if !p.cfg.renewsAfterExpiry() {
		return nil
	}
	for failures, logged := 0, ""; time.Now().After(p.Credentials().Leaf.NotAfter); failures++ {
		p.announceEnding(time.Now())
		expired := p.Credentials().Leaf.NotAfter
		err := p.renewNode(ctx)
		if err == nil {
			break
		}
		if isRefusal(err) {
			return starling.Invalidf("tls.cert", "%s expired at %s, and was not renewed: %v: issue a new one with `starling tls cert create`",
				p.cfg.certFile, expired.UTC().Format(time.RFC3339), err)
		}
		if err.Error() != logged {
			logged = err.Error()
			p.log.Warn("the certificate has expired; waiting for a server to renew it", "expired", expired, "error", err)
		}
		if err := retry.Sleep(ctx, retry.Pause(failures, renewalCheckEvery, invalidPauseMax)); err != nil {
			return fmt.Errorf("renew the expired certificate: %w", err)
		}
		if err := p.ReloadCertificates(); err != nil {
			p.log.Debug("cannot read the certificates again", "error", err)
		}
	}
	return nil
}

// requestAfterExpiry asks the live servers in turn to renew an expired certificate.
func (p *Process) requestAfterExpiry(ctx context.Context, have *pki.Credentials) (chainPEM []byte, _ error) {
	err := fmt.Errorf("%w: no live server of region %s is known", starling.ErrUnavailable, p.cfg.region)
	for _, addr := range p.ownServers() {
		var res rpc.RenewResponse
		res, err = enrol.Call(ctx, p.cfg.dialEnrolment(), addr, pki.Fingerprint(have.Trust().CAs()[0].Raw), func(ctx context.Context, c *rpc.Client) (rpc.RenewResponse, error) {
			return rpc.RouteRenewExpired.Call(ctx, c, rpc.ExpiredCertificate{Chain: have.Chain()})
		})
		if err == nil || isRefusal(err) {
			return res.Cert, err
		}
	}
	return nil, err
}

// signExpired is server.Config.RenewExpired.
func (p *Process) signExpired(chain [][]byte) ([]byte, error) {
	id, leaf, err := p.Credentials().VerifyExpired(chain)
	if err != nil {
		return nil, err
	}
	if id.Region != p.cfg.region || id.Has(starling.RoleServer) || len(starling.MemberRoles(id.Roles)) == 0 {
		return nil, fmt.Errorf("%w: %s is not a cache or worker of region %s", starling.ErrForbidden, id, p.cfg.region)
	}
	if err := p.removals.CheckConfirmed(); err != nil {
		return nil, err
	}
	if p.removals.RemovedSince(id.Name, leaf.NotBefore.Add(pki.ClockSlack)) {
		return nil, fmt.Errorf("%w: %s was removed from region %s, or its certificate is older than the record of removals", starling.ErrForbidden, id.Name, id.Region)
	}
	announced := p.pool.Reserved()[id.Name][raftnode.TagEnding] == strconv.FormatInt(leaf.NotAfter.Unix(), 10)
	if !announced || p.pool.State(id.Name) != membership.StateAlive {
		return nil, fmt.Errorf("%w: no live member %s has announced that this certificate has expired", starling.ErrUnavailable, id.Name)
	}
	key, _ := leaf.PublicKey.(ed25519.PublicKey) // VerifyExpired accepts no other
	renewed, err := p.signMember(id, key)
	if err == nil {
		p.log.Info("renewed an expired certificate", "of", id.Name, "roles", id.Roles, "expired", leaf.NotAfter)
	}
	return renewed, err
}
