package starling

import (
	"errors"
	"strings"
)

// WorkerStatus says whether a worker takes jobs, and which it runs.
type WorkerStatus struct {
	Standing Standing `json:"standing"`           // draining: it takes no new jobs
	Cordoned bool     `json:"cordoned,omitempty"` // it is draining because of a cordon
	Jobs     []string `json:"jobs,omitempty"`     // IDs of the deployments whose builds or hooks it runs
}

// SelectsWorkers reports whether the app sets build.workers.
func (a *App) SelectsWorkers() bool { return a.Build != nil && a.Build.Workers != "" }

// WorkerSelector parses build.workers.
func (a *App) WorkerSelector() (Selector, error) {
	if !a.SelectsWorkers() {
		return Selector{}, nil
	}
	s, err := ParseSelector(a.Build.Workers)
	if invalid, ok := errors.AsType[*FieldError](err); ok {
		return s, Invalidf("build.workers", "%s", invalid.Problem)
	}
	return s, err
}

// FailedWorker returns the name of the worker on which the deployment's build failed or timed out, or "".
func (d *Deployment) FailedWorker() string {
	if !d.Artifact.IsZero() || d.Phase != PhaseFailed {
		return ""
	}
	name, _, _ := strings.Cut(d.Worker, "/")
	return name
}
