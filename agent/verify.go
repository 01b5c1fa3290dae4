package agent

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"time"

	"github.com/starlingdeploy/starling/agent/appstate"
	"github.com/starlingdeploy/starling/agent/fault"
	"github.com/starlingdeploy/starling/agent/inuse"
	"github.com/starlingdeploy/starling/artifact"
	"github.com/starlingdeploy/starling/blobcache"
	"github.com/starlingdeploy/starling/internal/base/namelist"
	"github.com/starlingdeploy/starling/internal/base/retry"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/swarm"
)

// Limits of repairing a release.
const (
	repairTimeout  = 2 * time.Minute // per chunk; the next start of the release tries again
	repairRetryMin = 250 * time.Millisecond
	repairRetryMax = 10 * time.Second
	repairPeers    = 4       // machines that are asked for a chunk before the caches are
	repairRefusals = 3       // rounds in which no source has the chunk, before giving up
	maxAsideSets   = 3       // then restarts leave changed files in place, so that a crash loop cannot fill the disk
	asideName      = "aside" // in a release's directory; holds files that are not part of the build
	maxNamesLogged = 5
)

// mender fetches a release's damaged chunks from other local releases, machines and caches. It does not use the swarm,
// which includes only machines whose goal is that artifact.
type mender struct {
	node    *starling.Node
	members Members
	blobs   blobs
	catalog *catalog
	mended  func(*release) // a release holds all of its chunks again
}

// verify checks a release against its manifest before it starts, and repairs changed, missing or corrupt files. anew is
// set for an activation, as opposed to a restart: files that the release has added to its directory are then moved
// aside. It returns the bytes transferred.
func (o *appOps) verify(ctx context.Context, goal *starling.Goal, anew bool) (starling.Bytes, error) {
	rel, done, err := o.open(goal.Artifact)
	var d *artifact.Damage
	if err == nil {
		defer done()
		d, err = rel.tree.Check(ctx, anew)
	}
	if errors.Is(err, starling.ErrNotFound) {
		o.gone(rel, goal.Artifact)
		return starling.Bytes{}, fmt.Errorf("%w: %w", errGone, err)
	}
	if d == nil || err != nil {
		return starling.Bytes{}, err
	}
	changed, extra := d.Changed(), d.Extra
	sets := lastAsideSet(o.dir.release(goal.Artifact))
	if !anew && mustPostponeRepair(rel.root, changed, sets >= maxAsideSets) {
		o.log.Warn("not repairing release files while a process writes to one; apps should store their own files in STARLING_DATA_DIR", "files", namelist.First(changed, maxNamesLogged))
		return starling.Bytes{}, nil
	}
	aside := filepath.Join(asideName, strconv.Itoa(sets+1))
	sel, err := starling.StoredSelector(goal.Deploy.Targets)
	if err != nil {
		return starling.Bytes{}, err
	}
	job := repairJob{mender: o.mender, rel: rel, sel: sel}
	fetch := func(ctx context.Context, i int, buf []byte) ([]byte, error) { // Mend calls it on other goroutines
		return fault.Try(func() ([]byte, error) { return job.fetch(ctx, i, buf) })
	}
	if err := rel.tree.Mend(ctx, d, aside, fetch); err != nil {
		return job.moved, fmt.Errorf("the release differs from what was built (%s) and cannot be repaired: %w", namelist.First(changed, maxNamesLogged), err)
	}
	log := o.log.With("artifact", goal.Artifact.Short(), "aside", o.dir.join(releasesDir, goal.Artifact.Hex()[:idDigits], aside))
	logRepair(log, changed, extra, d.Extra)
	o.mender.mended(rel)
	return job.moved, nil
}

// mustPostponeRepair reports whether a repair would take a file, such as a database, from a process that still runs.
// A missing file may be needed for the start, so its repair does not wait. repeated says that earlier starts have had to repair too.
func mustPostponeRepair(release *os.Root, changed []string, repeated bool) (written bool) {
	for _, name := range changed {
		name = filepath.Join(treeName, name)
		if _, err := release.Lstat(name); err != nil {
			return false
		}
		written = written || repeated || inuse.HasWriter(release, name)
	}
	return written
}

// errGone says that a release is not on disk any more; then it is fetched like a new one.
var errGone = errors.New("the release has been removed from this machine")

func logRepair(log *slog.Logger, changed, extra, stayed []string) {
	if len(changed) > 0 {
		log.Warn("repaired release files that differed from the build; apps should store their own files in STARLING_DATA_DIR", "files", namelist.First(changed, maxNamesLogged))
	}
	if len(extra) > len(stayed) {
		log.Warn("moved files that are not part of the build out of the release; apps should store their own files in STARLING_DATA_DIR", "files", namelist.First(extra, maxNamesLogged))
	}
	if len(stayed) > 0 {
		log.Warn("cannot move files that are not part of the build out of the release", "files", namelist.First(stayed, maxNamesLogged))
	}
}

// open returns an app's release, from the catalog if it is already open. The caller calls done after use.
func (o *appOps) open(digest starling.Digest) (rel *release, done func(), err error) {
	path := o.dir.release(digest)
	for _, r := range o.mender.catalog.all() {
		if r.root.Name() == path {
			return r, func() {}, nil
		}
	}
	if rel, err = openRelease(o.dir, digest); err != nil {
		return nil, nil, err
	}
	return rel, func() {
		if err := rel.close(); err != nil {
			o.log.Warn("failed to close release", "error", err)
		}
	}, nil
}

// lastAsideSet returns the number of the last subdirectory to which a release's files were moved aside, or 0.
func lastAsideSet(release string) int {
	sets, _ := os.ReadDir(filepath.Join(release, asideName)) // it may not exist yet
	last := 0
	for _, set := range sets {
		n, _ := strconv.Atoi(set.Name())
		last = max(last, n)
	}
	return last
}

// repairJob repairs one release.
type repairJob struct {
	*mender
	rel *release
	sel starling.Selector // the release's targets, which may have its chunks

	mu    sync.Mutex
	moved starling.Bytes
}

// fetch returns chunk i of the release.
func (j *repairJob) fetch(ctx context.Context, i int, buf []byte) ([]byte, error) {
	want := j.rel.manifest.Chunks[i]
	for _, r := range j.catalog.all() {
		if r == j.rel {
			continue
		}
		if b, err := r.read(want.Digest, buf); err == nil {
			j.count(starling.SourceLocal, len(b))
			return b, nil
		}
	}
	ctx, cancel := context.WithTimeout(ctx, repairTimeout)
	defer cancel()
	var err error
	for failures, refusals := 0, 0; ; failures++ {
		var b []byte
		if b, err = j.ask(ctx, want, buf); err == nil {
			return b, nil
		}
		if errors.Is(err, starling.ErrNotFound) {
			if refusals++; refusals == repairRefusals {
				return nil, err
			}
		}
		if retry.Sleep(ctx, max(blobcache.AskAgainAfter(err), retry.Pause(failures, repairRetryMin, repairRetryMax))) != nil {
			return nil, err
		}
	}
}

// ask asks some machines and then the caches for a chunk. ErrNotFound: nobody has it.
func (j *repairJob) ask(ctx context.Context, want starling.Chunk, buf []byte) ([]byte, error) {
	var other error // a failure of a source that may have the chunk
	sources := j.sources()
	for _, n := range sources {
		b, err := j.askOne(ctx, n, want, buf)
		if err == nil {
			kind := starling.SourceCache
			if !n.Has(starling.RoleCache) {
				kind = starling.Nearness(j.node, &n)
			}
			j.count(kind, len(b))
			return b, nil
		}
		if !errors.Is(err, starling.ErrNotFound) {
			other = fmt.Errorf("%s: %w", n.Name, err)
		}
	}
	switch {
	case other != nil:
		return nil, other
	case len(sources) == 0:
		return nil, fmt.Errorf("no cache or peer is available: %w", starling.ErrUnavailable)
	}
	return nil, fmt.Errorf("none of %d machines and caches has it: %w", len(sources), starling.ErrNotFound)
}

func (j *repairJob) askOne(ctx context.Context, n starling.Node, want starling.Chunk, buf []byte) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, manifestTimeout)
	defer cancel()
	return j.blobs.Fetch(ctx, n.Addr, blobcache.Fetch{Digest: want.Digest, Artifact: j.rel.artifact}, buf)
}

// sources lists a few machines and then all caches, each in random order. If a release changes the same file on every
// machine, the fleet then shares the load of the repair.
func (j *repairJob) sources() []starling.Node {
	var caches, machines []starling.Node
	for _, n := range j.members.Members() {
		switch {
		case !n.Alive || n.Region != j.node.Region || n.Name == j.node.Name:
		case n.Has(starling.RoleCache):
			caches = append(caches, n)
		case n.Has(starling.RoleMachine) && j.sel.Matches(&n):
			machines = append(machines, n)
		}
	}
	for _, nodes := range [][]starling.Node{caches, machines} {
		rand.Shuffle(len(nodes), func(i, k int) { nodes[i], nodes[k] = nodes[k], nodes[i] })
	}
	return append(machines[:min(len(machines), repairPeers)], caches...)
}

func (j *repairJob) count(kind starling.SourceKind, n int) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.moved = j.moved.From(kind, int64(n))
}

// releaseMended says that a release holds chunks again that it had lost.
type releaseMended struct {
	light
	common
	a   *Agent
	rel *release
}

func (e releaseMended) apply() {
	f, r := e.a.swarm, e.rel
	if p := f.parts[r.artifact]; p != nil && p.rel == r && !p.resting {
		f.step(swarm.Begin{Artifact: r.artifact, Chunks: r.manifest.Chunks, Have: haveOf(r), Seed: !r.tree.Complete()})
	}
}

// releaseGone reports that a release was removed from disk externally. rel is nil unless it was open.
type releaseGone struct {
	light
	p        *app
	rel      *release
	artifact starling.Digest
}

func (e releaseGone) owner() *app { return e.p }

func (e releaseGone) apply() {
	p := e.p
	if !p.state.Record().Holds(e.artifact) || p.releases[e.artifact] != e.rel {
		return // already handled, or fetched again
	}
	if part := p.a.swarm.parts[e.artifact]; part != nil && part.rel == e.rel {
		p.a.swarm.end(e.artifact)
	}
	p.step(appstate.ReleaseLost{Artifact: e.artifact})
}

// isIntact reports whether all of a release is as it was built, so that it need not be repaired while it runs.
func (o *appOps) isIntact(ctx context.Context, goal *starling.Goal) bool {
	rel, done, err := o.open(goal.Artifact)
	if err != nil {
		return false
	}
	defer done()
	d, err := rel.tree.Check(ctx, false)
	return err == nil && d == nil
}
