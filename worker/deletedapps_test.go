package worker

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/internal/testenv"
)

type diskLeaderFunc func(rpc.WorkerDisk) rpc.WorkerDiskResponse

func (f diskLeaderFunc) ReportWorkerDisk(_ context.Context, report rpc.WorkerDisk) (rpc.WorkerDiskResponse, error) {
	return f(report), nil
}

func (r *rig) buildApp(t *testing.T, app string, source *repo) {
	t.Helper()
	job := jobFor(source.dir, source.commit("f", app), "mkdir -p out; cp f out")
	job.App.Name = app
	r.worker.cfg.Leader = newTestLeader(job)
	r.worker.build(t.Context(), job)
}

// report sends one disk report, to which the leader responds with res.
func (r *rig) report(t *testing.T, res rpc.WorkerDiskResponse) (sent rpc.WorkerDisk) {
	t.Helper()
	r.worker.cfg.Disk = diskLeaderFunc(func(d rpc.WorkerDisk) rpc.WorkerDiskResponse { sent = d; return res })
	if err := r.worker.removeDeleted(t.Context()); err != nil {
		t.Fatal(err)
	}
	return sent
}

func (r *rig) count(t *testing.T, dir string) int {
	t.Helper()
	entries, err := os.ReadDir(filepath.Join(r.cfg.DataDir, dir))
	if err != nil {
		t.Fatal(err)
	}
	return len(entries)
}

func (r *rig) wantKept(t *testing.T, mirrors, caches int) {
	t.Helper()
	if m, c := r.count(t, "mirrors"), r.count(t, "cache"); m != mirrors || c != caches {
		t.Fatalf("%d mirrors and %d caches, want %d and %d", m, c, mirrors, caches)
	}
}

func TestDeletedAppsLoseOnlyTheirOwnFiles(t *testing.T) {
	r, lib, source := newRig(t, SandboxOff), newRepo(t), newRepo(t)
	r.buildApp(t, "lib", lib)
	source.addSubmodule("lib", lib.dir, lib)
	r.buildApp(t, "web", source)
	if sent := r.report(t, rpc.WorkerDiskResponse{Deleted: []string{"lib", "..", ""}}); !slices.Equal(sent.Apps, []string{"lib", "web"}) {
		t.Errorf("reported %q", sent.Apps)
	}
	r.wantKept(t, 2, 1) // web uses lib's repository as a submodule

	deleted := rpc.WorkerDiskResponse{Deleted: []string{"web"}}
	endBuild, _ := r.worker.caches.tryLock("web")
	r.report(t, deleted)
	r.wantKept(t, 2, 1)
	endBuild()
	endFetch, _ := r.worker.mirrors.locks.tryLock(mirrorName(lib.dir, ""))
	r.report(t, deleted)
	r.wantKept(t, 1, 0)
	endFetch()
	r.report(t, deleted)
	r.wantKept(t, 0, 0)
	if sent, offered := r.report(t, deleted), r.worker.states.all(); len(sent.Apps)+len(offered) > 0 {
		t.Errorf("still reports %v and %v", sent.Apps, offered)
	}
}

func TestDeletedAppWhoseNameIsUsedAgain(t *testing.T) {
	r := newRig(t, SandboxOff)
	r.buildApp(t, "web", newRepo(t))
	deletedAt := time.Now()
	r.buildApp(t, "web", newRepo(t))
	r.report(t, rpc.WorkerDiskResponse{Recreated: map[string]time.Time{"web": deletedAt}})
	r.wantKept(t, 1, 1)
}

// The worker was off at the deletion, and an earlier release built app old without recording its mirror.
func TestDeletedAppsAreRemovedAfterARestart(t *testing.T) {
	r, shared := newRig(t, SandboxOff), newRepo(t)
	r.buildApp(t, "old", shared)
	if err := emptyDir(r.worker.mirrors.usersDir()); err != nil {
		t.Fatal(err)
	}
	r.buildApp(t, "web", shared)
	r.buildApp(t, "web", newRepo(t))
	r.cfg.Disk = diskLeaderFunc(func(rpc.WorkerDisk) rpc.WorkerDiskResponse {
		return rpc.WorkerDiskResponse{Deleted: []string{"web"}, Sources: map[string][]string{rpc.RepositoryKey(shared.dir): {"old"}}}
	})
	r.open(t)
	stop := r.start(t)
	testenv.Until(t, time.Minute, "the cache is removed", func() bool { return r.count(t, "cache") == 1 })
	stop()
	r.wantKept(t, 1, 1)
}

func TestFullDiskIsReported(t *testing.T) {
	r := newRig(t, SandboxOff)
	if sent := r.report(t, rpc.WorkerDiskResponse{}); sent.Full != "" {
		t.Errorf("with room: %q", sent.Full)
	}
	r.worker.cfg.MinFreeBytes = 1 << 60
	if sent := r.report(t, rpc.WorkerDiskResponse{}); !strings.Contains(sent.Full, "must stay free") {
		t.Errorf("without room: %q", sent.Full)
	}
}
