package control

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/starlingdeploy/starling/internal/base/namelist"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

// maxNamedInAnswer bounds the deployments, workers or machines that one sentence names.
const maxNamedInAnswer = 5

// AnswerInput is what an answer needs beside the deployment and its reports.
type AnswerInput struct {
	Nodes   []starling.Node                                 // of this region
	heard   time.Time                                       // last heartbeat of its build
	Regions func(name string) (starling.RegionStatus, bool) // of others
	links   []starling.RegionLink                           // into its regions

	line     *JobLine
	failedOn []string // workers that have lost or failed its build

	brief bool // omit the machines that were slowest to fetch
}

// answer says in whole sentences what a deployment under way waits for, who or what can
// change that, and for how long it has been so. Pure: the same view and observations give the
// same words.
func (c *Deciding) answer(s *AnswerInput) []string {
	var out []string
	say := func(format string, args ...any) { out = append(out, fmt.Sprintf(format, args...)) }
	if c.Dep.Order == starling.OrderCatchUp {
		say("Region %s runs the hooks that it missed while it was away: %s.", raftfsm.CatchUpRegion(c.Dep), strings.Join(c.waits(), "; "))
		return out
	}
	if c.Dep.Paused {
		who := ""
		if h := c.Dep.Hold; h != nil {
			who = fmt.Sprintf(" by %s %s ago", h.By, c.ago(h.At))
		}
		say("It was paused%s: nothing starts until you run `starling resume %s`.", who, c.Dep.ID)
	}
	switch c.Dep.Phase {
	case starling.PhaseQueued:
		out = append(out, c.whyQueued(s)...)
	case starling.PhaseBuilding:
		say("Build attempt %d of %d has been running on worker %s for %s (timeout %s)%s.", c.Dep.Attempt, starling.MaxBuildAttempts, c.Dep.Worker,
			c.ago(c.Dep.PhaseAt), Brief(c.buildTimeout()), c.lastSign(s.heard))
		if c.Dep.Image != "" {
			say("The worker is importing %s, and gives up on a request if the registry sends nothing for a minute: `starling logs %s` shows its progress.", c.Dep.Image, c.Dep.ID)
		}
	case starling.PhaseReplicating:
		out = append(out, c.whyReplicating(s)...)
	case starling.PhaseAwaitingApproval:
		how := "`starling approve " + c.Dep.ID + "`"
		if missing := c.Dep.MissingApprovals(); missing != "" {
			say("It has been waiting for approvals for %s: %s. Each approver must run %s.", c.ago(c.Dep.PhaseAt), missing, how)
			break
		}
		if c.Dep.Spec.Deploy.Strategy.ApprovalPlan {
			how += " with the hash of the plan that was shown"
		}
		say("It has been waiting for approval for %s: someone with an approver or operator token must run %s.", c.ago(c.Dep.PhaseAt), how)
	default:
		for _, line := range c.remarkLines() { // first, because the page shows only a few sentences
			say("Machine %s.", line)
		}
		out = slices.Concat(out, c.whyMachines(s), c.whyBroken())
		if c.Dep.IsBuild() {
			say("Machines pause staging while they download a deployment.")
		}
	}
	out = append(out, c.whyUnreachable()...)
	for _, h := range c.missingHooks() {
		say("%s.", capital(h))
	}
	if f := c.frozen(); f != "" {
		say("It is %s: run `starling resume %s --ignore-freeze` to continue.", f, c.Dep.ID)
	}
	return out
}

func (c *Deciding) ago(at time.Time) string {
	return Brief(max(0, c.Obs.Now.Sub(at)).Truncate(time.Second))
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

// whyQueued says what is before a deployment: of its own app, and of others while workers
// are few.
func (c *Deciding) whyQueued(s *AnswerInput) []string {
	switch o := c.View.AheadOf(c.Dep); {
	case o == nil:
	case o.IsBuild():
		return []string{fmt.Sprintf("It is waiting for build %s of the same app: an app's builds use one worker at a time.", o.ID)}
	case o.Phase != starling.PhaseQueued:
		return []string{fmt.Sprintf("It is waiting for deployment %s of the same app, which has been %s for %s: an app's deployments run one at a time.", o.ID, strings.ReplaceAll(string(o.Phase), "_", " "), c.ago(o.PhaseAt))}
	default:
		return []string{fmt.Sprintf("Deployment %s of the same app runs first: %s.", o.ID, before(o, c.Dep))}
	}
	if !c.Dep.Artifact.IsZero() {
		return []string{"Its artifact is ready and it is about to start."}
	}
	if why := c.noBuilder(); why != "" {
		return []string{capital(why) + "."}
	}
	waiting := s.line.Order(c.View, nil)
	turn, ahead := 0, []string{}
	for i, o := range waiting {
		if o.ID == c.Dep.ID {
			turn = i + 1
			break
		}
		ahead = append(ahead, fmt.Sprintf("%s of app %s (%s)", o.ID, o.App, before(o, c.Dep)))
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
	} else if needsDockerfileWorker(c.Dep) && !c.Dep.Spec.SelectsWorkers() {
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

// before says why one deployment goes before another.
func before(o, d *starling.Deployment) string {
	if o.Priority > d.Priority {
		return fmt.Sprintf("priority %d is higher than %d", o.Priority, d.Priority)
	}
	if o.CreatedAt.After(d.CreatedAt) {
		if repositoryOf(o) != repositoryOf(d) {
			return "repositories take turns"
		}
		return "due earlier"
	}
	return "submitted earlier"
}

// Named lists a few and counts the others.
func Named(all []string, none string) string {
	return cmp.Or(namelist.First(all, maxNamedInAnswer), none)
}

// whyReplicating names the regions that do not hold the artifact, the one that is least
// far first, and what ails them.
func (c *Deciding) whyReplicating(s *AnswerInput) []string {
	var out []string
	for _, p := range c.Dep.Regions {
		r, ok := c.report(p.Name)
		if p.Placed || ok && r.Placing.Placed {
			continue
		}
		text := fmt.Sprintf("Region %s has not reported its progress", p.Name)
		if ok {
			text = fmt.Sprintf("Region %s holds %d of %d chunks after %s", p.Name, max(0, r.Placing.ChunksDone), max(0, r.Placing.ChunksTotal), c.ago(c.Dep.PhaseAt))
		}
		out = append(out, text+c.Ails(s, p.Name, r, ok)+"."+c.whyTransfer(s.links, p.Name, r.Placing))
	}
	if len(out) > 0 && !c.Dep.IsBuild() {
		gate := "all regions must hold"
		switch c.Dep.Spec.Deploy.Strategy.Gate {
		case starling.GateQuorum:
			gate = "a majority of regions must hold"
		case starling.GateEach:
			gate = "one region must hold"
		}
		out = append(out, fmt.Sprintf("Gate: %s the artifact before machines may activate.", gate))
		if omitted := slices.Concat(c.Dep.LeavingRegions, c.Dep.ExcludedRegions); len(omitted) > 0 {
			out = append(out, fmt.Sprintf("It does not count %s, which the targets exclude.", Named(omitted, "")))
		}
	}
	return out
}

// Ails says what is wrong with a region, as far as it is known here: no cache, silence.
func (c *Deciding) Ails(s *AnswerInput, region string, r Report, heard bool) string {
	var out string
	if region == c.Dep.Home {
		caches := 0
		for _, n := range s.Nodes {
			if n.Alive && n.Has(starling.RoleCache) {
				caches++
			}
		}
		if caches == 0 {
			out += "; it has no live cache"
		}
	} else if st, ok := s.Regions(region); ok {
		switch {
		case !st.Seen && heard:
			out += fmt.Sprintf("; it has been silent for %s: it has lost quorum or is unreachable", c.ago(r.At))
		case !st.Seen:
			out += "; none of its servers responds: it has lost quorum or is unreachable"
		case st.Caches == 0:
			out += "; it has no live cache"
		}
	} else {
		out += "; this leader has not heard from it yet"
	}
	return out
}

// whyMachines names the regions whose machines are awaited, and those machines that are
// slow or failed, with what bounds them.
func (c *Deciding) whyMachines(s *AnswerInput) []string {
	var out []string
	for _, p := range c.countedRegions() {
		if !c.awaits(p.Name) {
			continue
		}
		r, ok := c.report(p.Name)
		if !ok {
			out = append(out, fmt.Sprintf("Region %s has not reported on its machines%s.", p.Name, c.Ails(s, p.Name, r, false)))
			continue
		}
		text := c.missingMachines(p, r)
		if text == "" {
			continue
		}
		if n := r.Counts.Absent; n > 0 {
			text += fmt.Sprintf(", %d more are absent and not waited for", n)
		}
		text = capital(text)
		if silent := c.Obs.Now.Sub(r.At); silent >= RegionSeenWithin {
			text += c.Ails(s, p.Name, r, true)
		}
		text += "." + c.awaitedText(r)
		if !s.brief {
			text += slowest(r.Counts.Slowest)
		}
		out = append(out, text+failed(r.Counts.Samples))
	}
	if text := c.missingEvidence(); len(out) == 0 && text != "" {
		out = append(out, capital(text)+".")
	}
	metrics := c.whyMetrics()
	bakes := len(metrics) == 0 || c.Dep.Spec.Deploy.Strategy.Bake > 0
	if _, more := c.Dep.NextStep(); len(out) == 0 && c.Dep.Phase == starling.PhaseRollingOut && more && bakes {
		out = append(out, fmt.Sprintf("The machines of %s are healthy; baking for %s before the next step.", c.Dep.StepText(), Brief(c.Dep.Spec.Deploy.Strategy.Bake.D())))
	}
	return append(out, metrics...)
}

func boundText(b starling.Bound) string {
	switch b {
	case starling.BoundOwnLink:
		return "its own link"
	case starling.BoundPeerLink:
		return "its peers' links"
	case starling.BoundCache:
		return "the caches"
	case starling.BoundDisk:
		return "its disk"
	case starling.BoundCPU:
		return "its CPU"
	case starling.BoundWaiting:
		return "waiting for peers to have the chunks"
	case starling.BoundPrepare:
		return "preparing"
	}
	return "a cause that is not known yet"
}

func slowest(all []starling.SlowMachine) string {
	var names []string
	for _, m := range all {
		names = append(names, fmt.Sprintf("%s (%s, bound by %s)", m.Node, Brief((time.Duration(m.FetchMS)*time.Millisecond).Round(100*time.Millisecond)), boundText(m.Bound)))
	}
	if len(names) == 0 {
		return ""
	}
	return " Slowest to fetch: " + Named(names, "") + "."
}

func failed(all []starling.FailureSample) string {
	var names []string
	for _, f := range all {
		names = append(names, fmt.Sprintf("%s: %s", f.Node, f.ReasonWithin(200)))
	}
	if len(names) == 0 {
		return ""
	}
	return " Failed: " + Named(names, "") + "."
}

func capital(s string) string {
	if s == "" || s[0] < 'a' || s[0] > 'z' {
		return s
	}
	return string(s[0]-'a'+'A') + s[1:]
}
