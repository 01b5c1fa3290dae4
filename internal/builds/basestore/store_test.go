package basestore

import (
	"bytes"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Error(err)
	}
}

func put(t *testing.T, s *Store, n byte) starling.Digest {
	t.Helper()
	data := bytes.Repeat([]byte{n}, blockBytes)
	d := starling.DigestOf(data)
	check(t, s.Put(d, data))
	return d
}

func TestEvictsLeastRecentlyUsedAndDamagedChunks(t *testing.T) {
	s, err := Open(t.TempDir(), 2*blockBytes)
	check(t, err)
	if info, err := os.Stat(s.dir); err != nil || info.Mode().Perm() != 0o700 {
		t.Fatalf("the directory is not private: %v, %v", info, err)
	}
	a, b := put(t, s, 1), put(t, s, 2)
	foreign := filepath.Join(s.dir, "notes")
	check(t, os.WriteFile(foreign, nil, 0o600))
	for i, name := range []string{foreign, s.path(a), s.path(b)} {
		check(t, os.Chtimes(name, time.Time{}, time.Unix(int64(i), 0)))
	}
	put(t, s, 1)
	c := put(t, s, 3)
	if !s.Has(a) || s.Has(b) || !s.Has(c) {
		t.Errorf("present: %v %v %v, want the first and the last", s.Has(a), s.Has(b), s.Has(c))
	}
	check(t, os.Remove(foreign))
	_, err = s.Get(a)
	check(t, err)
	check(t, os.WriteFile(s.path(a), []byte("damaged"), 0o600))
	if _, err := s.Get(a); err == nil || s.Has(a) {
		t.Errorf("a damaged chunk was returned or kept: %v", err)
	}
}

func TestStoresShareADirectory(t *testing.T) {
	dir := t.TempDir()
	var wg sync.WaitGroup
	for range 4 {
		s, err := Open(dir, 3*blockBytes)
		check(t, err)
		wg.Go(func() {
			for n := range byte(30) {
				if _, err := s.Get(put(t, s, n)); !errors.Is(err, fs.ErrNotExist) {
					check(t, err)
				}
			}
		})
	}
	wg.Wait()
}
