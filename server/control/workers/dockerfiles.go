package workers

import (
	"cmp"
	"slices"
	"strings"

	"github.com/starlingdeploy/starling/internal/base/namelist"
	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

const (
	maxDockerfileProblemBytes = 512
	maxDockerfileProblems     = 3 // different ones in a message
)

// NeedsDockerfileWorker is false for the import of an image, which any worker can do.
func NeedsDockerfileWorker(d *starling.Deployment) bool {
	return d != nil && d.Spec.BuildsDockerfile() && d.Image == ""
}

// SetDockerfileSupport records the report of a worker. It must follow Asked or Tested.
func (b *Board) SetDockerfileSupport(worker string, s rpc.DockerfileSupport) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if h := b.workers[worker]; h != nil {
		s.Problem = strings.TrimSuffix(starling.Clip(s.Problem, maxDockerfileProblemBytes), ".")
		h.dockerfiles = &s
	}
}

// BuildsDockerfiles reports whether a worker has told this leader that it can build Dockerfiles.
func (b *Board) BuildsDockerfiles(worker string) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.dockerfileProblem(worker) == ""
}

// HasBuildKit reports whether a worker has told this leader that BuildKit is its engine.
func (b *Board) HasBuildKit(worker string) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	h := b.workers[worker]
	return h != nil && h.dockerfiles != nil && h.dockerfiles.BuildKit
}

// dockerfileProblem needs b.mu.
func (b *Board) dockerfileProblem(worker string) string {
	switch h := b.workers[worker]; {
	case h == nil || h.dockerfiles == nil:
		return "no report yet"
	case h.dockerfiles.Able:
		return ""
	default:
		return cmp.Or(h.dockerfiles.Problem, "install BuildKit or buildah")
	}
}

// noDockerfileWorker gives the reasons of the live workers that a job selects. It returns "" if one of them can build
// Dockerfiles, or if build.workers or the signers leave none. It needs b.mu.
func (b *Board) noDockerfileWorker(job Job) string {
	unable, subject := map[string][]string{}, "no live worker"
	others := false
	for name, n := range b.members {
		switch problem := b.dockerfileProblem(name); {
		case !n.Alive:
		case !job.matches(n) || !job.Build.MayBeBuiltBy(name+"/0"):
			others, subject = true, "no live worker that the app may use"
		case problem == "":
			return ""
		default:
			unable[problem] = append(unable[problem], name)
		}
	}
	if len(unable) == 0 && others {
		return ""
	}
	var reasons []string
	for problem, names := range unable {
		slices.Sort(names)
		reasons = append(reasons, namelist.First(names, maxNamed)+": "+problem)
	}
	slices.Sort(reasons)
	text := strings.Join(reasons[:min(len(reasons), maxDockerfileProblems)], "; ")
	return subject + " can build Dockerfiles (" + cmp.Or(text, "start a worker on a host with BuildKit or buildah") + ")"
}

// CheckDockerfiles finds an app of the region whose Dockerfile no worker can build.
func (b *Board) CheckDockerfiles(v raftfsm.View, region string) rpc.DockerfileCheck {
	for _, app := range v.Apps() {
		if app.Home != region || !app.BuildsDockerfile() || app.Environment.PromotionsOnly() {
			continue
		}
		job := BuildJob(&starling.Deployment{Home: region, Spec: *app})
		b.mu.Lock()
		problem := b.noDockerfileWorker(job)
		b.mu.Unlock()
		if problem != "" {
			return rpc.DockerfileCheck{App: app.Name, Problem: problem}
		}
	}
	return rpc.DockerfileCheck{}
}

// dockerfileSlots returns the idle slots whose workers can build Dockerfiles.
func (d *LeaseQueue) dockerfileSlots() []*LeaseWaiter {
	return slices.DeleteFunc(slices.Clone(d.Waiting), func(a *LeaseWaiter) bool {
		return d.BuildsDockerfiles == nil || d.Busy[a.Worker] || a.taken.Load() || !d.BuildsDockerfiles(workerOf(a.Worker))
	})
}
