package blobcache

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/starlingdeploy/starling/pkg/starling"
)

const MaxAskedCaches = 16 // caches asked at the same time for what they hold

// Once a blob has one copy, the others get so many times as long as that took, and at least minCopyWait.
const (
	copyWaitFactor = 3
	minCopyWait    = 2 * time.Second
)

// Region uses the caches of a region as one. Each chunk has its responsible caches:
// the first of its rendezvous order over those alive. Safe for concurrent use.
type Region struct {
	client   *Client
	members  func() []starling.Node
	replicas int
	patcher  *Patcher // of uploads
}

// NewRegion returns the region whose nodes members tells; those that are no cache, or
// not alive, do not count. replicas caches are responsible for each blob.
func NewRegion(client *Client, members func() []starling.Node, replicas int) *Region {
	return &Region{client: client, members: members, replicas: max(replicas, 1), patcher: NewPatcher()}
}

// Caches are the live caches of a region at one moment.
type Caches struct {
	Names []string          // sorted
	Addrs map[string]string // by name
}

// CachesOf returns the live caches among nodes.
func CachesOf(nodes []starling.Node) Caches {
	c := Caches{Addrs: map[string]string{}}
	for i := range nodes {
		if n := &nodes[i]; n.Alive && n.Addr != "" && n.Has(starling.RoleCache) {
			if _, twice := c.Addrs[n.Name]; !twice {
				c.Names = append(c.Names, n.Name)
			}
			c.Addrs[n.Name] = n.Addr
		}
	}
	slices.Sort(c.Names)
	return c
}

// Order returns all caches in a blob's rendezvous order.
func (c Caches) Order(d starling.Digest) []string {
	return starling.Rendezvous(d, c.Names, len(c.Names))
}

// Group returns the addresses, for Among and PreferResponsive.
func (c Caches) Group() []string { return slices.Collect(maps.Values(c.Addrs)) }

var errNoLiveCache = fmt.Errorf("%w: the region has no live cache", starling.ErrUnavailable)

func (r *Region) caches() (Caches, error) {
	c := CachesOf(r.members())
	if len(c.Names) == 0 {
		return c, errNoLiveCache
	}
	return c, nil
}

// Missing returns those of the digests, each once and in their order, that no cache
// is known to hold. Caches that do not answer count as holding nothing; it fails
// only if none answers.
func (r *Region) Missing(ctx context.Context, ds []starling.Digest) ([]starling.Digest, error) {
	if len(ds) == 0 {
		return nil, nil
	}
	var missing []starling.Digest
	err := PreferResponsive(ctx, func(ctx context.Context) (err error) {
		missing, _, err = r.missing(ctx, CachesOf(r.members()), ds)
		return err
	}, CachesOf(r.members()).Group())
	return missing, err
}

// Lacking is Missing for a caller that would refuse for good what is missing: it fails with
// ErrUnavailable where a cache does not answer, or is thought dead, and may hold it.
func (r *Region) Lacking(ctx context.Context, ds []starling.Digest) ([]starling.Digest, error) {
	members := r.members() // once, or a cache that returns meanwhile would be neither asked nor counted as dead
	missing, errs, err := r.missing(Among(ctx, CachesOf(members).Group()), CachesOf(members), ds)
	if errors.Is(err, ErrUnresponsive) || len(missing) > 0 && errors.Is(joinErrors(errs), ErrUnresponsive) {
		missing, errs, err = r.missing(ctx, CachesOf(members), ds)
	}
	if err != nil || len(missing) == 0 {
		return missing, err
	}
	for _, n := range members {
		if n.Has(starling.RoleCache) && !n.Alive {
			errs[n.Name] = errors.New("it is presumed dead")
		}
	}
	if len(errs) > 0 {
		return nil, fmt.Errorf("%w: %d chunks are not on any reachable cache, including %s; try again, or push them again: %w",
			starling.ErrUnavailable, len(missing), missing[0], joinErrors(errs))
	}
	return missing, nil
}

// missing is Missing with the errors of caches that did not answer.
func (r *Region) missing(ctx context.Context, c Caches, ds []starling.Digest) ([]starling.Digest, map[string]error, error) {
	if len(c.Names) == 0 {
		return nil, nil, errNoLiveCache
	}
	seen := make(map[starling.Digest]bool, len(ds))
	var missing []starling.Digest
	for _, d := range ds {
		if !seen[d] {
			seen[d] = true
			missing = append(missing, d)
		}
	}
	// First those that should hold it, then, for what membership has moved, the others.
	responsible, others := map[string][]starling.Digest{}, map[string][]starling.Digest{}
	for _, d := range missing {
		for _, name := range starling.Rendezvous(d, c.Names, r.replicas) {
			responsible[name] = append(responsible[name], d)
		}
	}
	held, errs := r.ask(ctx, c, responsible)
	missing = slices.DeleteFunc(missing, func(d starling.Digest) bool { return held[d] })
	if len(missing) > 0 && len(c.Names) > r.replicas {
		for _, d := range missing {
			for _, name := range c.Order(d)[r.replicas:] {
				others[name] = append(others[name], d)
			}
		}
		held, more := r.ask(ctx, c, others)
		missing = slices.DeleteFunc(missing, func(d starling.Digest) bool { return held[d] })
		for name, err := range more {
			errs[name] = err
		}
	}
	if err := ctx.Err(); err != nil {
		return nil, nil, err
	}
	if len(errs) == len(c.Names) {
		return nil, nil, fmt.Errorf("ask caches for missing chunks: %w", joinErrors(errs))
	}
	return missing, errs, nil
}

// ask asks each named cache for its digests, in parallel.
func (r *Region) ask(ctx context.Context, c Caches, digests map[string][]starling.Digest) (held map[starling.Digest]bool, errs map[string]error) {
	var mu sync.Mutex
	held, errs = map[starling.Digest]bool{}, map[string]error{}
	var g errgroup.Group
	g.SetLimit(MaxAskedCaches)
	for name, ds := range digests {
		g.Go(func() error {
			has, err := r.client.Has(ctx, c.Addrs[name], ds)
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				errs[name] = err
				return nil
			}
			for i, d := range ds {
				if has[i] {
					held[d] = true
				}
			}
			return nil
		})
	}
	_ = g.Wait() // the errors are in errs
	return held, errs
}

// Put uploads a chunk to its responsible caches. For each that fails, the next in
// order takes its place, so that as many copies exist as there are replicas or live
// caches; with at least one copy it succeeds, since replication makes up for the rest.
func (r *Region) Put(ctx context.Context, d starling.Digest, data []byte) error {
	_, err := r.Upload(ctx, d, data, nil, nil)
	return err
}

// Upload is Put, which also tells how long the chunk is on the way to a cache. If that is shorter, it sends a patch against
// older chunks, which read reads and the caches should hold; without any, read may be nil.
func (r *Region) Upload(ctx context.Context, d starling.Digest, data []byte, older []starling.Digest,
	read func(ctx context.Context, d starling.Digest, buf []byte) ([]byte, error)) (sent int, err error) {
	if err := checkChunk(d, data); err != nil {
		return 0, err
	}
	u := &upload{client: r.client, digest: d, data: data}
	defer u.done()
	if len(older) > 0 {
		u.makePatch(ctx, r.patcher, older, read)
	}
	if err := r.spread(ctx, d, u.put); err != nil {
		return 0, fmt.Errorf("put chunk %s into the region: %w", d.Short(), err)
	}
	return int(u.sent.Load()), nil
}

// PutManifest uploads an envelope to the caches responsible for its artifact, as Put does.
func (r *Region) PutManifest(ctx context.Context, artifact starling.Digest, envelope []byte) error {
	err := r.spread(ctx, artifact, func(ctx context.Context, addr string) error {
		return r.client.PutManifest(ctx, addr, artifact, envelope)
	})
	if err != nil {
		return fmt.Errorf("put manifest %s into the region: %w", artifact.Short(), err)
	}
	return nil
}

// spread runs put at the first caches in d's order, and at the next for each that fails.
func (r *Region) spread(ctx context.Context, d starling.Digest, put func(ctx context.Context, addr string) error) error {
	c, err := r.caches()
	if err != nil {
		return err
	}
	err = r.spreadOver(Among(ctx, c.Group()), c, d, put)
	if errors.Is(err, ErrUnresponsive) { // no other cache took it
		return r.spreadOver(ctx, c, d, put)
	}
	return err
}

func (r *Region) spreadOver(ctx context.Context, c Caches, d starling.Digest, put func(ctx context.Context, addr string) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var giveUp *time.Timer // runs from the first copy
	order, began := c.Order(d), time.Now()
	var mu sync.Mutex
	next, copies := 0, 0
	errs := map[string]error{}
	take := func() (string, bool) {
		mu.Lock()
		defer mu.Unlock()
		if next == len(order) {
			return "", false
		}
		next++
		return order[next-1], true
	}
	var g errgroup.Group
	for range min(r.replicas, len(order)) {
		g.Go(func() error {
			for name, ok := take(); ok && ctx.Err() == nil; name, ok = take() {
				err := put(ctx, c.Addrs[name])
				if err != nil && errors.Is(context.Cause(ctx), ErrUnresponsive) {
					r.client.health.markSilent(c.Addrs[name])
				}
				mu.Lock()
				if err != nil {
					errs[name] = err
				} else if copies++; copies == 1 {
					giveUp = time.AfterFunc(max(minCopyWait, copyWaitFactor*time.Since(began)), func() { cancel(ErrUnresponsive) })
				}
				mu.Unlock()
				if err == nil {
					return nil
				}
			}
			return nil
		})
	}
	_ = g.Wait() // the errors are in errs
	if copies > 0 {
		giveUp.Stop()
		return nil
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	err := joinErrors(errs)
	if errors.Is(err, ErrFull) && !errors.Is(err, starling.ErrUnavailable) {
		return fmt.Errorf("%w: %w", starling.ErrUnavailable, err) // caches make room, or get it
	}
	return err
}

// Get fetches a chunk from its responsible caches in order, then from the others.
// ErrNotFound: all caches answered and none holds it.
func (r *Region) Get(ctx context.Context, d starling.Digest) ([]byte, error) {
	return r.Chunk(ctx, d, nil)
}

// Chunk is Get into buf, or into a larger one if buf is too short.
func (r *Region) Chunk(ctx context.Context, d starling.Digest, buf []byte) ([]byte, error) {
	data, err := r.first(ctx, d, func(ctx context.Context, addr string) ([]byte, error) { return r.client.Get(ctx, addr, d, buf) })
	if err != nil {
		return nil, fmt.Errorf("get chunk %s from the region: %w", d.Short(), err)
	}
	return data, nil
}

// Manifest fetches the envelope of an artifact's manifest, as Get does. It is not verified.
func (r *Region) Manifest(ctx context.Context, artifact starling.Digest) ([]byte, error) {
	envelope, err := r.first(ctx, artifact, func(ctx context.Context, addr string) ([]byte, error) {
		return r.client.GetManifest(ctx, addr, artifact)
	})
	if err != nil {
		return nil, fmt.Errorf("get manifest %s from the region: %w", artifact.Short(), err)
	}
	return envelope, nil
}

func (r *Region) first(ctx context.Context, d starling.Digest, get func(ctx context.Context, addr string) ([]byte, error)) ([]byte, error) {
	c, err := r.caches()
	if err != nil {
		return nil, err
	}
	data, err := c.first(Among(ctx, c.Group()), d, get)
	if errors.Is(err, ErrUnresponsive) { // no other cache has it
		return c.first(ctx, d, get)
	}
	return data, err
}

func (c Caches) first(ctx context.Context, d starling.Digest, get func(ctx context.Context, addr string) ([]byte, error)) ([]byte, error) {
	missing := true
	errs := map[string]error{}
	for _, name := range c.Order(d) {
		b, err := get(ctx, c.Addrs[name])
		if err == nil {
			return b, nil
		}
		if ctx.Err() != nil {
			return nil, ctx.Err()
		}
		if !errors.Is(err, starling.ErrNotFound) {
			missing = false
			errs[name] = err
		}
	}
	if missing {
		return nil, starling.ErrNotFound
	}
	return nil, joinErrors(errs)
}

// joinErrors joins errors by cache in the order of names.
func joinErrors(errs map[string]error) error {
	names := make([]string, 0, len(errs))
	for name := range errs {
		names = append(names, name)
	}
	slices.Sort(names)
	all := make([]error, 0, len(errs))
	for _, name := range names {
		all = append(all, fmt.Errorf("%s: %w", name, errs[name]))
	}
	return errors.Join(all...)
}
