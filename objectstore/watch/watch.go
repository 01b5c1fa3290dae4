// Package watch finds out whether a node can read the object store, before the node needs to. It combines a periodic
// probe of two requests with the failures of the node's real reads. It never writes.
package watch

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"sync"
	"time"

	"github.com/starlingdeploy/starling/internal/base/retry"
	"github.com/starlingdeploy/starling/objectstore"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// Advice for operators.
const (
	FixBlock  = "add the leader's object_store block to the node's agent file, and restart the node"
	FixAccess = "check the store, the node's object_store block, and that its credentials may list and read"
)

const (
	tick        = time.Second
	probeEvery  = 10 * time.Minute
	probeWithin = 20 * time.Second
	retryMin    = 2 * time.Second
	retryMax    = 30 * time.Second
)

// Watch tracks one node's access. It is safe for concurrent use.
type Watch struct {
	Bucket          objectstore.Bucket
	Cluster         string
	CredentialsFile string // may be empty

	mu       sync.Mutex
	sample   string
	probeErr error
	failed   *failedRead // nil: none, or it has succeeded since
}

// failedRead is a real request that probes repeat, because a policy may refuse only some keys.
type failedRead struct {
	err    error
	repeat func(context.Context) error
}

// Err returns why the node cannot read the store, or nil.
func (w *Watch) Err() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.failed != nil {
		return cmp.Or(w.probeErr, w.failed.err)
	}
	return w.probeErr
}

// SetSample sets the prefix of an object that must exist, or "". Only such an object shows that the node may decrypt,
// and that it uses the leader's bucket.
func (w *Watch) SetSample(prefix string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.sample = prefix
}

func (w *Watch) targets() (sample string, _ *failedRead) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.sample, w.failed
}

// Run probes until ctx ends: at once, when the first sample or new credentials arrive, and periodically.
func (w *Watch) Run(ctx context.Context) error {
	type inputs struct {
		credentials starling.Digest
		hadSample   bool
	}
	var probed inputs
	var last time.Time
	for backoff := retryMin; ; {
		pause := backoff
		if w.Err() == nil {
			pause, backoff = probeEvery, retryMin
		}
		sample, _ := w.targets()
		if now := (inputs{w.credentials(), probed.hadSample || sample != ""}); now != probed || time.Since(last) >= pause {
			if w.Probe(ctx) != nil {
				backoff = min(2*backoff, retryMax)
			}
			probed, last = now, time.Now()
		}
		if err := retry.Sleep(ctx, tick); err != nil {
			return err
		}
	}
}

func (w *Watch) credentials() starling.Digest {
	text, err := os.ReadFile(w.CredentialsFile)
	if err != nil { // the probe reports it, if there should be a file
		return starling.Digest{}
	}
	return starling.DigestOf(text)
}

// Probe tries the store now, and updates Err.
func (w *Watch) Probe(ctx context.Context) error {
	limited, cancel := context.WithTimeout(ctx, probeWithin)
	defer cancel()
	sample, failed := w.targets()
	err := w.listAndRead(limited, sample)
	if err == nil && failed != nil {
		err = failed.repeat(limited)
	}
	if ctx.Err() != nil {
		return ctx.Err()
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.probeErr = err; err == nil && w.failed == failed {
		w.failed = nil
	}
	return err
}

func (w *Watch) listAndRead(ctx context.Context, sample string) error {
	keys, err := w.Bucket.List(ctx, cmp.Or(sample, w.Cluster+"/"), objectstore.Shallow)
	switch {
	case err != nil:
		return err
	case sample == "": // an absent key in the form of an index, which every policy for caches must allow
		return w.read(ctx, w.Cluster+"/probe/probe/indexes/probe")
	case len(keys) == 0:
		return fmt.Errorf("list %s: the leader has stored this object, but it is absent here", sample)
	}
	return w.read(ctx, keys[0])
}

// read requests an object without reading its content.
func (w *Watch) read(ctx context.Context, key string) error {
	_, err := w.Bucket.Get(ctx, key, 0, nil)
	return accessError(err)
}

// accessError drops the errors that describe an object.
func accessError(err error) error {
	if errors.Is(err, starling.ErrNotFound) || errors.Is(err, starling.ErrCorrupt) {
		return nil
	}
	return err
}

// Observe returns a bucket whose failed reads and listings show in Err.
func (w *Watch) Observe(b objectstore.Bucket) objectstore.Bucket { return observed{b, w} }

func (w *Watch) note(ctx context.Context, err error, repeat func(context.Context) error) {
	if accessError(err) == nil || ctx.Err() != nil {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.failed = &failedRead{err, repeat}
}

type observed struct {
	objectstore.Bucket
	watch *Watch
}

func (o observed) Get(ctx context.Context, key string, maxBytes int, buf []byte) ([]byte, error) {
	data, err := o.Bucket.Get(ctx, key, maxBytes, buf)
	o.watch.note(ctx, err, func(ctx context.Context) error { return o.watch.read(ctx, key) })
	return data, err
}

func (o observed) List(ctx context.Context, prefix string, depth objectstore.Depth) ([]string, error) {
	keys, err := o.Bucket.List(ctx, prefix, depth)
	o.watch.note(ctx, err, func(ctx context.Context) error {
		_, err := o.Bucket.List(ctx, prefix, objectstore.Shallow)
		return err
	})
	return keys, err
}
