package worker

import (
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// copiedApp is an app whose build copies a directory, so that all of its output is rewritten.
type copiedApp struct {
	*rig
	dir     string
	source  *repo
	version int
	running starling.Digest
}

func newCopiedApp(t testing.TB, files, fileBytes int) *copiedApp {
	a := &copiedApp{rig: newRig(t, SandboxOff), dir: t.TempDir(), source: newRepo(t)}
	a.worker.cfg.Artifacts, a.worker.log = a.blobs, slog.New(slog.DiscardHandler)
	a.worker.cfg.Verify = func(envelope []byte, _ starling.Digest) (*starling.Manifest, []byte, error) {
		payload := envelope[len("signed:"):]
		m, err := starling.DecodeManifest(payload)
		return m, payload, err
	}
	random, data := rand.NewChaCha8([32]byte{}), make([]byte, fileBytes)
	for i := range files {
		_, _ = random.Read(data) // never fails
		if err := os.WriteFile(filepath.Join(a.dir, fmt.Sprint(i)), data, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return a
}

// update builds a commit with one changed line, and returns the CPU time of this process, without git and the command.
func (a *copiedApp) update(t testing.TB) time.Duration {
	a.version++
	job := jobFor(a.source.dir, a.source.commit("1.txt", fmt.Sprint(a.version)), fmt.Sprintf("cp -r %q out && cp 1.txt out", a.dir))
	job.Running, a.leader = a.running, newTestLeader()
	a.worker.cfg.Leader = a.leader
	before := processorTime(t)
	a.worker.build(t.Context(), job)
	a.running = a.mustComplete(t).Artifact.Digest
	return processorTime(t) - before
}

// BenchmarkRecopiedOutput compares the worker's CPU time for an update of 392 MB with and without its chunk index.
func BenchmarkRecopiedOutput(b *testing.B) {
	a := newCopiedApp(b, 98, 4_000_000)
	a.worker.heartbeatEvery, a.worker.logPostEvery = time.Second, logPostEvery
	first, index := a.update(b), a.worker.chunkIndex
	var with, without time.Duration
	for b.Loop() {
		a.worker.chunkIndex = nil
		without += a.update(b)
		a.worker.chunkIndex = index
		with += a.update(b)
	}
	b.ReportMetric(first.Seconds(), "first-cpu-s")
	b.ReportMetric(without.Seconds()/float64(b.N), "hashed-cpu-s")
	b.ReportMetric(with.Seconds()/float64(b.N), "indexed-cpu-s")
	b.ReportMetric(float64(with)/float64(without), "cpu-ratio")
}
