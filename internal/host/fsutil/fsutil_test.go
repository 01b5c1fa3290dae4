package fsutil

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"
)

func TestLockIsForOne(t *testing.T) {
	name := filepath.Join(t.TempDir(), "lock")
	first, err := Lock(name, 0)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := Lock(name, 0); !errors.Is(err, ErrLocked) {
		t.Errorf("a second time: %v", err)
	}
	began := time.Now()
	if _, err := Lock(name, 3*lockEvery); !errors.Is(err, ErrLocked) || time.Since(began) < 3*lockEvery {
		t.Errorf("%v after %s", err, time.Since(began))
	}
	freed := make(chan error)
	time.AfterFunc(2*lockEvery, func() { freed <- Unlock(first) })
	second, err := Lock(name, time.Minute) // it waits until the first is done
	if err := errors.Join(<-freed, err); err != nil {
		t.Fatal(err)
	}
	if err := second.Close(); err != nil {
		t.Error(err)
	}
	again, err := Lock(name, 0)
	if err != nil {
		t.Fatalf("after the file was closed: %v", err)
	}
	if err := Unlock(again); err != nil {
		t.Error(err)
	}
	if err := Unlock(again); err == nil {
		t.Error("unlocked twice")
	}
}

func TestErrorsNameTheFile(t *testing.T) {
	missing := filepath.Join(t.TempDir(), "no", "lock")
	if _, err := Lock(missing, time.Minute); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("without a directory: %v", err)
	}
	if err := SyncDir(filepath.Dir(missing)); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("sync of a missing directory: %v", err)
	}
	if err := SyncDir(t.TempDir()); err != nil {
		t.Error(err)
	}
}
