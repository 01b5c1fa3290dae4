package agent

import (
	"errors"
	"slices"
	"sync"

	"github.com/starlingdeploy/starling/blobcache"
	"github.com/starlingdeploy/starling/internal/base/broadcast"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// catalog knows every release on this machine, of any app, whole or in part: what
// is served to other machines and cloned into new releases. It is safe for concurrent use.
type catalog struct {
	mu       sync.RWMutex
	releases []*release
	urgent   map[starling.Digest]blobcache.Urgency // of the artifacts that goals want; never changed
	// incoming has the verified envelopes of downloads that have no release yet, or nil while one is being fetched.
	incoming map[starling.Digest][]byte
	added    broadcast.Signal               // a release or an envelope
	relays   map[starling.Digest]relayState // of the artifacts that are being downloaded
	relayed  broadcast.Signal               // a chunk was written, or relays has changed
}

func (c *catalog) add(r *release) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.releases = append(slices.Clip(c.releases), r) // a copy: all may be in use
	c.added.Notify()
}

func (c *catalog) remove(r *release) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.releases = slices.DeleteFunc(slices.Clone(c.releases), func(x *release) bool { return x == r })
}

// all returns the releases of this moment; read only.
func (c *catalog) all() []*release {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return c.releases
}

// has reports whether a release is still there.
func (c *catalog) has(r *release) bool { return slices.Contains(c.all(), r) }

// setUrgencies takes over how urgent the artifacts are that goals want.
func (c *catalog) setUrgencies(urgent map[starling.Digest]blobcache.Urgency) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.urgent = urgent
}

// urgency returns how urgent an artifact is, and false if no goal wants it.
func (c *catalog) urgency(artifact starling.Digest) (u blobcache.Urgency, known bool) {
	c.mu.RLock()
	defer c.mu.RUnlock()
	u, known = c.urgent[artifact]
	return u, known
}

// stat returns the size of a chunk that any release holds.
func (c *catalog) stat(d starling.Digest) (bytes int, ok bool) {
	for _, r := range c.all() {
		if bytes, ok = r.stat(d); ok {
			return bytes, true
		}
	}
	return 0, false
}

// envelope returns the signed manifest of an artifact, read only; ErrNotFound if there is none here.
func (c *catalog) envelope(artifact starling.Digest) ([]byte, error) {
	if b, _ := c.incomingEnvelope(artifact); b != nil {
		return b, nil
	}
	for _, r := range c.all() {
		if r.artifact == artifact {
			if b, err := r.envelope(); !errors.Is(err, starling.ErrNotFound) {
				return b, err
			}
		}
	}
	return nil, starling.ErrNotFound
}

// setIncoming records that an artifact's manifest is being fetched or, with an envelope, that it has been verified.
func (c *catalog) setIncoming(artifact starling.Digest, envelope []byte) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.incoming == nil {
		c.incoming = map[starling.Digest][]byte{}
	}
	c.incoming[artifact] = envelope
	c.added.Notify()
}

func (c *catalog) dropIncoming(artifact starling.Digest) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.incoming, artifact)
}

func (c *catalog) incomingEnvelope(artifact starling.Digest) (envelope []byte, fetching bool) {
	c.mu.RLock()
	defer c.mu.RUnlock()
	envelope, fetching = c.incoming[artifact]
	return envelope, fetching
}
