package view

import (
	"strings"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// WorkerJobs says for which deployments a worker runs builds or hooks.
func WorkerJobs(deployments []string) string {
	if len(deployments) == 0 {
		return "the worker is idle"
	}
	return "the worker is busy with " + strings.Join(deployments, ", ")
}

// FailedWorkerNote names the worker of a failed build on standard error, because the lines of a piped Result must not
// change. It is empty on a terminal.
func (s Style) FailedWorkerNote(d *starling.Deployment) string {
	if s.Terminal || d.FailedWorker() == "" {
		return ""
	}
	return "the build failed on worker " + d.FailedWorker() + "\n"
}

// NodeNotes has the notes about nodes. They go to standard error, because the lines of a piped Why must not change.
func NodeNotes(w *starling.Why) string {
	var b strings.Builder
	for _, note := range w.NodeNotes {
		b.WriteString(OneLine(note) + "\n")
	}
	return b.String()
}

// failedWorkerLine names the worker of a failed build, if there is one.
func failedWorkerLine(name string) string {
	if name == "" {
		return ""
	}
	return "  worker: " + name + "\n"
}
