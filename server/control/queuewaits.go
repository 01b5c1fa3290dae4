package control

import (
	"fmt"
	"strings"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server/control/workers"
)

// The conditions of a deployment that is queued or being built.

// ahead returns the job of the same app that goes before the queued deployment, or nil.
func (c *Deciding) ahead() *starling.Deployment {
	o := c.View.AheadOf(c.Dep)
	if o != nil && c.Dep.ID == "" && o.Phase == starling.PhaseQueued && o.Priority < c.Dep.Priority { // a plan has no place in the queue
		return nil
	}
	return o
}

func (c *Deciding) firstOfApp() outcome {
	o := c.ahead()
	if o == nil || o.ID == c.Dep.PassedBy {
		return pass()
	}
	w := wait{Kind: starling.WaitDeployment, Subject: o.ID}
	switch {
	case o.IsBuild():
		w.Text = fmt.Sprintf("build %s of the same app goes first", o.ID)
		w.explain = func(*AnswerInput) []string {
			return sentence("It is waiting for build %s of the same app: an app's builds use one worker at a time.", o.ID)
		}
	case o.Phase != starling.PhaseQueued:
		w.Text, w.missed = fmt.Sprintf("deployment %s of the same app is %s", o.ID, o.Phase), fmt.Sprintf("deployment %s of the same app was %s", o.ID, o.Phase)
		w.explain = func(*AnswerInput) []string {
			return sentence("It is waiting for deployment %s of the same app, which has been %s for %s: an app's deployments run one at a time.",
				o.ID, strings.ReplaceAll(string(o.Phase), "_", " "), c.ago(o.PhaseAt))
		}
		return waitFor(append([]wait{w}, c.behindHeld(o)...)...)
	default:
		w.Text, w.missed = fmt.Sprintf("deployment %s of the same app is queued ahead of it", o.ID), fmt.Sprintf("deployment %s of the same app goes first", o.ID)
		w.explain = func(*AnswerInput) []string {
			return sentence("Deployment %s of the same app runs first: %s.", o.ID, whyAhead(o, c.Dep))
		}
	}
	return waitFor(w)
}

// hasWorker never passes while the deployment needs a build: a worker's lease ends the wait.
func (c *Deciding) hasWorker() outcome {
	if !needsWorker(c.Dep) {
		return pass()
	}
	w := wait{Kind: starling.WaitWorker, Region: c.Dep.Home, Blocked: true, explain: c.whyNoWorker}
	switch none, broken := c.noBuilder(), c.brokenBuilders(); {
	case none != "":
		w.Text, w.explain = none, nil
	case c.Obs.Workers == 0:
		w.Text, w.missed = "no worker is available to build it", "no worker was available to build it"
	case c.Dep.Paused || c.Dep.PassedBy != "" || c.ahead() != nil: // it has not asked for a slot yet
		return pass()
	case len(broken) > 0:
		w.Text, w.missed = Named(broken, ""), "no worker could take it: "+Named(broken, "")
	case c.Dep.Spec.Deploy.Provenance.NamesSigners():
		w.Kind, w.Blocked = starling.WaitQueue, false
		w.Text, w.missed = "no worker of deploy.provenance.signers has a free slot", "no worker of deploy.provenance.signers had a free slot"
	default:
		w.Kind, w.Blocked = starling.WaitQueue, false
		w.Text, w.missed = "no worker has a free slot", "no worker had a free slot"
	}
	return waitFor(w)
}

// revertSeen delays a start that would replace a revert which machines may not have seen.
func (c *Deciding) revertSeen() outcome {
	if !c.Obs.Now.Before(c.timers.revertSeenAt) {
		return pass()
	}
	return waitFor(wait{Kind: starling.WaitMachines, Until: c.timers.revertSeenAt.UTC(), Text: "machines are being told of the revert before it"})
}

// built never passes: the worker's result ends the phase.
func (c *Deciding) built() outcome {
	d := c.Dep
	return waitFor(wait{
		Kind: starling.WaitBuild, Subject: d.Worker,
		Text: fmt.Sprintf("attempt %d is running on worker %s", d.Attempt, d.Worker), missed: fmt.Sprintf("attempt %d was running on worker %s", d.Attempt, d.Worker),
		explain: func(s *AnswerInput) []string {
			out := sentence("Build attempt %d of %d has been running on worker %s for %s (timeout %s)%s.",
				d.Attempt, starling.MaxBuildAttempts, d.Worker, c.ago(d.PhaseAt), Brief(c.buildTimeout()), c.lastSign(s.heard))
			if d.Image != "" {
				out = append(out, fmt.Sprintf("The worker is importing %s, and gives up on a request if the registry sends nothing for a minute: "+
					"`starling logs %s` shows its progress.", d.Image, d.ID))
			}
			return out
		},
	})
}

func (c *Deciding) lastSign(at time.Time) string {
	if at.IsZero() {
		return "; this leader has not heard from the worker yet"
	}
	return fmt.Sprintf("; the worker last reported %s ago", c.ago(at))
}

func (c *Deciding) buildTimeout() time.Duration {
	if b := c.Dep.Spec.Build; b != nil {
		return b.Timeout.D()
	}
	return c.Dep.Deadline.Sub(c.Dep.CreatedAt)
}

// whyNoWorker says which workers could build the deployment, what they do, and which jobs are ahead of it.
func (c *Deciding) whyNoWorker(s *AnswerInput) []string {
	waiting := s.line.Order(c.View, nil)
	turn, ahead := 0, []string{}
	for i, o := range waiting {
		if o.ID == c.Dep.ID {
			turn = i + 1
			break
		}
		ahead = append(ahead, fmt.Sprintf("%s of app %s (%s)", o.ID, o.App, whyAhead(o, c.Dep)))
	}
	var out []string
	broken := c.brokenBuilders()
	if len(broken) > 0 {
		out = append(out, capital(Named(broken, ""))+": "+c.workerRemedy()+", or add a worker.")
	}
	if len(s.failedOn) > 0 {
		out = append(out, fmt.Sprintf("Its build did not finish on %s, so it waits for a different worker if the region has one.", Named(s.failedOn, "")))
	}
	if c.Obs.Workers == 0 {
		out = append(out, fmt.Sprintf("It cannot be built: region %s has no live worker (an agent with the worker role, `--worker`).", c.Dep.Home))
	} else if p := c.Dep.Spec.Deploy.Provenance; p.NamesSigners() {
		out = append(out, fmt.Sprintf("Only the app's signers may build it, and none has a free slot in region %s: %s.", c.Dep.Home, Named(p.Signers, "")))
	} else if workers.NeedsDockerfileWorker(c.Dep) && !c.Dep.Spec.SelectsWorkers() {
		out = append(out, fmt.Sprintf("No worker that can build Dockerfiles has a free slot in region %s.", c.Dep.Home))
	} else if c.Dep.Spec.SelectsWorkers() {
		out = append(out, fmt.Sprintf("No worker that matches build.workers (%s) has a free slot in region %s.", c.Dep.Spec.Build.Workers, c.Dep.Home))
	} else if len(broken) < c.Obs.Workers {
		var busy []string
		for _, o := range c.View.Active() {
			if o.Phase == starling.PhaseBuilding {
				busy = append(busy, fmt.Sprintf("%s on %s for %s", o.ID, o.Worker, c.ago(o.PhaseAt)))
			}
		}
		out = append(out, fmt.Sprintf("No worker has a free slot: %d live in region %s, building %s.", c.Obs.Workers, c.Dep.Home, Named(busy, "no job known to this leader")))
	}
	var draining []string
	for _, w := range c.View.DrainingWorkers() {
		draining = append(draining, w.Name)
	}
	if len(draining) > 0 {
		out = append(out, "Cordoned or draining workers take no builds: "+Named(draining, "")+".")
	}
	if turn > 0 {
		out = append(out, fmt.Sprintf("It is number %d of %d jobs waiting for a worker; ahead of it: %s.", turn, len(waiting), Named(ahead, "none")))
	}
	return append(out, c.whyIdleElsewhere()...)
}

// whyAhead says why one deployment goes before another.
func whyAhead(o, d *starling.Deployment) string {
	if o.Priority > d.Priority {
		return fmt.Sprintf("priority %d is higher than %d", o.Priority, d.Priority)
	}
	if o.CreatedAt.After(d.CreatedAt) {
		if workers.RepositoryOf(o) != workers.RepositoryOf(d) {
			return "repositories take turns"
		}
		return "due earlier"
	}
	return "submitted earlier"
}
