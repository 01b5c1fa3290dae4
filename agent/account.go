package agent

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/starlingdeploy/starling/internal/host/cpuload"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/swarm"
)

// maxDownloadStats is how many downloads have their statistics in memory. Those of finished releases are also on disk,
// beside the release.
const maxDownloadStats = 16

// ledger holds the statistics of the latest downloads, for servers to ask for. The loop
// writes, the streams of servers read.
type ledger struct {
	mu        sync.Mutex
	downloads []*downloadStats // the latest is last
}

// open returns the statistics of an artifact's download: those of an unfinished one, or new ones.
func (l *ledger) open(node *starling.Node, m *meter, artifact starling.Digest) *downloadStats {
	l.mu.Lock()
	defer l.mu.Unlock()
	b := l.find(artifact)
	if b == nil || b.finished() {
		b = newDownloadStats(node, m, artifact)
	}
	l.downloads = slices.DeleteFunc(l.downloads, func(x *downloadStats) bool { return x.artifact == artifact })
	if len(l.downloads) >= maxDownloadStats {
		l.downloads = slices.Delete(l.downloads, 0, 1)
	}
	l.downloads = append(l.downloads, b)
	b.resume()
	return b
}

// find returns the statistics of an artifact's download, or nil. The caller holds mu.
func (l *ledger) find(artifact starling.Digest) *downloadStats {
	i := slices.IndexFunc(l.downloads, func(b *downloadStats) bool { return b.artifact == artifact })
	if i < 0 {
		return nil
	}
	return l.downloads[i]
}

// distrust notes in all statistics that a source is refused.
func (l *ledger) distrust(e swarm.Distrust) {
	l.mu.Lock()
	all := slices.Clone(l.downloads)
	l.mu.Unlock()
	for _, b := range all {
		b.distrust(e)
	}
}

// Account returns as JSON how an artifact came to this machine, starling.MaxAccountBytes
// at most; ErrNotFound if this machine does not know.
func (a *Agent) Account(artifact starling.Digest) ([]byte, error) {
	a.ledger.mu.Lock()
	b := a.ledger.find(artifact)
	a.ledger.mu.Unlock()
	if b != nil {
		return b.encode()
	}
	for _, r := range a.catalog.all() {
		if r.artifact == artifact {
			if kept, err := r.account(); err == nil {
				return kept, nil
			}
		}
	}
	return nil, fmt.Errorf("download statistics of %s: %w", artifact.Short(), starling.ErrNotFound)
}

// CPUBoundDownload returns the time of the latest download that was not brief, or 0 unless CPU limited most of it.
func (a *Agent) CPUBoundDownload() time.Duration {
	a.ledger.mu.Lock()
	all := slices.Clone(a.ledger.downloads)
	a.ledger.mu.Unlock()
	for _, b := range slices.Backward(all) {
		ms, bound := b.summary()
		switch took := time.Duration(ms) * time.Millisecond; {
		case took < cpuload.NotableTransfer:
		case bound == starling.BoundCPU:
			return took
		default:
			return 0
		}
	}
	return 0
}

// saveStats completes the statistics of a download and saves them beside the release.
func (d *download) saveStats() {
	d.stats.done()
	account, err := d.stats.encode()
	if err == nil {
		err = d.rel.keepAccount(account)
	}
	if err != nil { // only people read them
		d.log.Warn("cannot save download statistics", "error", err)
	}
}

// accountName is the account of a finished release, in its directory.
const accountName = "account.json"

// keepAccount writes the account of a finished release beside it. A power loss may
// take it.
func (r *release) keepAccount(account []byte) error {
	const temp = accountName + ".new"
	if err := r.root.WriteFile(temp, account, 0o640); err != nil {
		return fmt.Errorf("keep account: %w", err)
	}
	if err := r.root.Rename(temp, accountName); err != nil {
		return fmt.Errorf("keep account: %w", err)
	}
	return nil
}

// account returns what keepAccount has kept; ErrNotFound if there is none.
func (r *release) account() ([]byte, error) {
	r.mu.RLock()
	defer r.mu.RUnlock()
	if r.closed {
		return nil, starling.ErrNotFound
	}
	f, err := r.root.Open(accountName)
	if errors.Is(err, os.ErrNotExist) {
		return nil, starling.ErrNotFound
	} else if err != nil {
		return nil, fmt.Errorf("read account: %w", err)
	}
	defer f.Close()
	b, err := io.ReadAll(io.LimitReader(f, starling.MaxAccountBytes))
	if err != nil {
		return nil, fmt.Errorf("read account: %w", err)
	}
	return b, nil
}

// accused are the sources that this machine distrusts, for its reports. The loop owns it.
type accused map[starling.Distrust]bool

// add notes an effect of the brain, the first MaxDistrusted of them.
func (a accused) add(e swarm.Distrust) {
	for d := range a {
		if d.Node == e.Peer && d.Cache == e.Origin {
			return
		}
	}
	if len(a) < starling.MaxDistrusted {
		a[starling.Distrust{Node: e.Peer, Cache: e.Origin, Reason: e.Reason}] = true
	}
}

// list returns them sorted by name.
func (a accused) list() []starling.Distrust {
	var out []starling.Distrust
	for d := range a {
		out = append(out, d)
	}
	slices.SortFunc(out, func(x, y starling.Distrust) int {
		return cmp.Or(cmp.Compare(x.Node, y.Node), cmp.Compare(x.Reason, y.Reason))
	})
	return out
}
