package view

import (
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestOnlyFailedBuildsNameTheirWorker(t *testing.T) {
	for _, artifact := range []starling.Digest{{}, starling.DigestOf(nil)} {
		d := &starling.Deployment{Phase: starling.PhaseFailed, Worker: "w1/0", Artifact: artifact}
		if strings.Contains(piped.Result(d, time.Time{}), "w1") || strings.Contains(piped.FailedWorkerNote(d), "w1") != artifact.IsZero() {
			t.Error("piped output has changed, or its note is wrong")
		}
		if text := (Style{Terminal: true}).Result(d, time.Time{}); strings.Contains(text, "\n  worker: w1\n") != artifact.IsZero() {
			t.Errorf("with artifact %s: %s", artifact, text)
		}
	}
}

func TestWhyPrintsNodeNotesOnStandardError(t *testing.T) {
	why := &starling.Why{NodeNotes: []string{"The build ran on worker w1."}}
	if out := piped.Why(why); out != piped.Why(&starling.Why{}) {
		t.Errorf("piped output has changed: %s", out)
	}
	if got := NodeNotes(why); got != why.NodeNotes[0]+"\n" {
		t.Errorf("standard error: %q", got)
	}
}

func TestWorkerJobs(t *testing.T) {
	wantText(t, WorkerJobs(nil), "the worker is idle")
	wantText(t, WorkerJobs([]string{"d-1", "d-2"}), "the worker is busy with d-1, d-2")
	d := &starling.Deployment{Phase: starling.PhaseFailed, Worker: "w1"}
	wantLines(t, piped.FailedWorkerNote(d), "the build failed on worker w1")
	wantText(t, terminal.FailedWorkerNote(d)+piped.FailedWorkerNote(&starling.Deployment{}), "")
}
