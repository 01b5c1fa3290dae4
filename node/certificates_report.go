package node

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/internal/base/retry"
	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
)

const (
	memberReportEvery       = 3 * time.Second
	machineReportsPerSecond = 100 // per region: each report costs a server a handshake
	reportWithin            = 10 * time.Second
	reportPauseMin          = 500 * time.Millisecond
	reportPauseMax          = time.Minute
)

// reportCertificates reports this process's certificates to the leader. Members report periodically. Machines are
// too numerous for that: they report when their certificates, the servers' certificates or the leader change, and
// when a request is refused or the hostWatch asks for it.
func (p *Process) reportCertificates(ctx context.Context, host *hostWatch) error {
	var next <-chan time.Time
	var spread time.Duration
	for tries := 0; ; {
		select {
		case spread = <-p.wallet.reportIn:
			if next == nil || tries > 0 {
				next, tries = time.After(rand.N(spread+1)), 0
			}
			continue
		case <-host.changed: // possibly on all machines at once
			if next == nil {
				next = time.After(rand.N(spread + 1))
			}
			continue
		case <-p.wallet.report:
		case <-next:
		case <-ctx.Done():
			return nil
		}
		rest := reportPauseMin
		switch done := p.reportOnce(ctx, host); {
		case done && p.cfg.onlyMachine:
			next, tries = nil, 0
		case done:
			next = time.After(memberReportEvery)
		case p.cfg.onlyMachine:
			rest = retry.Pause(tries, reportPauseMin, reportPauseMax)
			next, tries = time.After(rand.N(spread+1)), tries+1
		default:
			next = time.After(reportPauseMin)
		}
		if err := retry.Sleep(ctx, rest); err != nil {
			return err
		}
	}
}

// reportOnce sends one certificate report, and returns false if it must be repeated.
func (p *Process) reportOnce(ctx context.Context, host *hostWatch) (done bool) {
	ctx, cancel := context.WithTimeout(ctx, reportWithin)
	defer cancel()
	c := p.wallet.held.Load()
	advice, err := rpc.RouteCertificates.Call(ctx, p.Servers, rpc.CertificateReport{
		Holding: c.holding(), Expiries: c.expiries(p.cfg.enrols), Clock: time.Now(), Shortage: string(*host.shortage.Load()),
	})
	if advice.Renew || p.cfg.enrols && errors.Is(err, starling.ErrForbidden) {
		if c == p.wallet.held.Load() {
			p.wallet.renew.notify()
		}
		return false
	}
	if err != nil {
		p.log.Debug("cannot tell the leader of the certificates", "error", err)
	}
	return err == nil && !advice.Again
}

// noteRefusal triggers a certificate report if an enrolled machine gets ErrForbidden, since it may have missed a rotation.
func (p *Process) noteRefusal(err error) {
	if p.cfg.enrols && errors.Is(err, starling.ErrForbidden) {
		p.wallet.report.notify()
	}
}

// noteServers schedules a machine's certificate report if the leader or the servers' certificates have changed since
// the previous feed. It returns the value to pass as last in the next call.
func (p *Process) noteServers(feed *rpc.Feed, last string) string {
	if feed.Reign == "" || !slices.ContainsFunc(feed.Servers, func(n starling.Node) bool { return n.Tags[rpc.TagCertificates] != "" }) {
		return last
	}
	now := fmt.Sprint(feed.Reign, feed.Servers)
	if now != last {
		select {
		case p.wallet.reportIn <- time.Duration(max(0, feed.Machines)) * time.Second / machineReportsPerSecond:
		default: // a report is already pending
		}
	}
	return now
}
