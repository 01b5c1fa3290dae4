package backup

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/internal/testenv/bubble"
	"github.com/starlingdeploy/starling/objectstore"
	"github.com/starlingdeploy/starling/objectstore/layout"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

var seeds = flag.Uint64("seeds", 20, "schedules of TestModel")

// model runs the production scheduler in virtual time. Deposed leaders keep running on their last state, and requests
// stall, fail, or take effect minutes after they have failed.
type model struct {
	*world
	seed      uint64
	faultsEnd time.Time
	running   sync.WaitGroup

	term     int
	promised map[starling.Digest]bool // reported as stored, and wanted ever since
}

func (m *model) request(name string, effect func() error) error {
	r := rand.New(rand.NewChaCha8(starling.DigestOf(fmt.Append(nil, m.seed, name, time.Now().UnixNano()))))
	time.Sleep(time.Duration(r.Int64N(int64(time.Second))))
	delay := time.Duration(r.Int64N(int64(5 * time.Minute)))
	switch n := r.IntN(100); {
	case time.Now().After(m.faultsEnd):
	case n == 0:
		return starling.ErrUnavailable
	case n == 1, n < 12 && strings.HasPrefix(name, "delete") && !strings.Contains(name, "/snapshots/"):
		time.Sleep(delay)
	case n == 2:
		late := make(chan error, 1)
		m.running.Go(func() { time.Sleep(delay); late <- effect() })
		return starling.ErrUnavailable
	}
	return effect()
}

func (m *model) Put(ctx context.Context, key string, data []byte) error {
	return m.request("put"+key, func() error { return m.bucket.Put(ctx, key, data) })
}

func (m *model) Delete(ctx context.Context, key string) error {
	return m.request("delete"+key, func() error { return m.bucket.Delete(ctx, key) })
}

func (m *model) Get(ctx context.Context, key string, maxBytes int, buf []byte) ([]byte, error) {
	if err := m.request("get"+key, ctx.Err); err != nil {
		return nil, err
	}
	return m.bucket.Get(ctx, key, maxBytes, buf)
}

func (m *model) List(ctx context.Context, prefix string, depth objectstore.Depth) ([]string, error) {
	if err := m.request("list"+prefix, ctx.Err); err != nil {
		return nil, err
	}
	return m.bucket.List(ctx, prefix, depth)
}

// ifLeading calls f under the lock, unless the term is over.
func (m *model) ifLeading(term int, f func()) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.term == term {
		f()
	}
	return m.term == term
}

func (m *model) lead(ctx context.Context, term int) {
	s := m.leader(m.seed<<16 + uint64(term))
	last := new(world).state(nil)
	s.Bucket, s.Differential = m, m.seed%2 == 1
	s.current = func() state { // a snapshot's content is what must be readable when it is restored
		m.ifLeading(term, func() { last = m.state(maps.Clone(m.promised)) })
		return last
	}
	s.commit = func(ctx context.Context, p raftfsm.StoreAdvance) error {
		return m.request("commit", func() error {
			if !m.ifLeading(term, func() {}) {
				return starling.ErrNotLeader
			}
			return m.commit(ctx, p)
		})
	}
	for staleSteps := 0; staleSteps < 20; {
		worked := s.step(ctx)
		if stored := s.stored(); !m.ifLeading(term, func() { maps.Copy(m.promised, stored) }) {
			staleSteps++
		}
		if !worked {
			time.Sleep(10 * time.Second)
		}
	}
}

// check reads everything that the state and the retained snapshots need.
func (m *model) check(ctx context.Context) (err error) {
	needed, keys := maps.Clone(m.promised), m.bucket.containing(".snapshot")
	for _, key := range keys[max(0, len(keys)-2):] {
		s, _ := layout.Directory(m.fence.Directory).ParseSnapshot(key)
		content, getErr := s.Get(ctx, m.bucket, [][]byte{[]byte(testSecret)})
		if getErr != nil {
			return getErr
		}
		err = errors.Join(err, json.NewDecoder(content).Decode(&needed))
	}
	for d := range needed {
		err = errors.Join(err, m.readable(ctx, d))
	}
	return err
}

func runModel(t *testing.T, seed uint64) {
	m := &model{world: newWorld(), seed: seed, faultsEnd: time.Now().Add(time.Hour), promised: map[starling.Digest]bool{}}
	var all []want
	for i := range 6 {
		all = append(all, m.artifact(2*i, 2*i+2)) // neighbours share a chunk
	}
	locked := func(f func()) { m.ifLeading(m.term, f) }
	elect := func() {
		m.term++
		term := m.term
		m.running.Go(func() { m.lead(t.Context(), term) })
	}
	defer m.running.Wait()
	defer locked(func() { m.term++ })
	locked(elect)
	for r := rand.New(rand.NewPCG(seed, 0)); time.Now().Before(m.faultsEnd); time.Sleep(30 * time.Second) {
		locked(func() {
			if err := m.check(t.Context()); err != nil {
				t.Fatal(err)
			}
			m.revision++
			if x := all[r.IntN(len(all))]; r.IntN(5) == 0 {
				elect()
			} else if i := slices.Index(m.wants, x); i >= 0 {
				m.wants = slices.Concat(m.wants[:i], m.wants[i+1:])
				delete(m.promised, x.digest)
			} else {
				m.wants = append([]want{x}, m.wants...)
			}
		})
	}
	time.Sleep(10 * time.Minute)
	locked(func() { m.wants = all[:2]; clear(m.promised); elect() })
	time.Sleep(5 * time.Minute)
	locked(func() {
		got := []int{len(m.promised)}
		for _, part := range []string{"/indexes/", "/chunks/", "/garbage/"} {
			got = append(got, len(m.bucket.containing(part)))
		}
		// Two envelopes and five chunks. Two leaders may each have stored the shared one.
		if err := m.check(t.Context()); err != nil || !slices.Equal(got, []int{2, 2, 7, 0}) && !slices.Equal(got, []int{2, 2, 8, 0}) {
			t.Errorf("after the faults: %v artifacts, indexes, chunks and garbage lists: %v", got, err)
		}
	})
}

func TestModel(t *testing.T) {
	testenv.Slow(t)
	for seed := range *seeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) { bubble.Test(t, func(t *testing.T) { runModel(t, seed) }) })
	}
}
