package node

import (
	"log/slog"
	"runtime"
	"strconv"
	"testing"

	"github.com/starlingdeploy/starling/internal/devcluster"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/raft/raftnode"
)

func TestWorkerAnnouncesItsTags(t *testing.T) {
	s := settings{worker: &WorkerBlock{Tags: map[string]string{"toolchain": "cuda"}}}
	if tags := s.memberTags(); tags["toolchain"] != "cuda" || tags[starling.TagArch] != runtime.GOARCH {
		t.Errorf("tags: %v", tags)
	}
}

// Otherwise the leader takes a restarting server for the first release, and refuses newer commands.
func TestAServerJoinsGossipWithItsLevel(t *testing.T) {
	ok := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	w, err := devcluster.New("", t.TempDir(), devcluster.Size{Regions: 1, Servers: 1, Caches: 1, Machines: 1})
	ok(err)
	defer func() { ok(w.Close()) }()
	server := w.WithRole(starling.RoleServer)[0]
	conf, err := Load([]string{server.Config})
	ok(err)
	ok(conf.Finish())
	p, err := New(conf, slog.New(slog.DiscardHandler))
	ok(err)
	defer func() { ok(p.Close()) }()
	if tags := p.pool.Reserved()[server.Name]; tags[raftnode.TagLevel] != strconv.Itoa(raftfsm.Level) {
		t.Errorf("before Raft has started, its tags are %v", tags)
	}
}
