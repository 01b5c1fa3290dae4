package raftnode

import (
	"errors"
	"log/slog"
	"testing"

	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
)

func TestMissingKeyIsNoDiskFailure(t *testing.T) {
	conf := Config{Name: "a", DataDir: t.TempDir(), Logger: slog.New(slog.DiscardHandler)}
	conf.withDefaults()
	st, err := openStores(&conf, conf.Logger)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := st.disk.Close(); err != nil {
			t.Error(err)
		}
	})
	// hashicorp/raft compares the text, so the error must not be wrapped.
	if _, err := st.stable.GetUint64([]byte("LastVoteTerm")); !errors.Is(err, raftboltdb.ErrKeyNotFound) || err.Error() != "not found" {
		t.Errorf("reading a missing key: %v", err)
	}
	select {
	case <-st.disk.failed:
		t.Error("a missing key marked the disk as failed")
	default:
	}
}
