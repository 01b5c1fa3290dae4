package view

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/starlingdeploy/starling/pkg/starling"
)

const storyStandEvery = 10 * time.Second // between two lines on how far a phase is

// Line is one line of a Story: a fact with its time after the submission, a line of the log, or a warning.
type Line struct {
	after      time.Duration
	what, text string // what is empty unless it is a fact
	isLog      bool
}

// WarningLine returns a warning as a line of a Story.
func WarningLine(text string) Line { return Line{text: "warning: " + OneLine(text)} }

// Line formats l without a line end. With Columns, it shortens a program's output to two rows.
func (s Style) Line(l Line) string {
	const logPrefix, whatColumns = "          | ", 12
	switch {
	case l.isLog && (s.Columns == 0 || strings.HasPrefix(l.text, "starling: ")): // Starling's own messages stay whole
		return logPrefix + l.text
	case l.isLog:
		return fit(logPrefix+l.text, 2*s.Columns)
	case l.what == "":
		return l.text
	}
	what, padding := l.what, strings.Repeat(" ", max(0, whatColumns-utf8.RuneCountInString(l.what)))
	if what != standingMark {
		what = s.value(starling.Phase(what))
	}
	return strings.TrimRight(fmt.Sprintf("%8s  %s%s %s", fmt.Sprintf("+%.1fs", l.after.Seconds()), what, padding, l.text), " ")
}

// standingMark begins a line on how far a phase is.
const standingMark = "…"

// Story tells how a deployment goes, a line for each fact and each fact once, whether it
// comes as an event, with the progress, or from the record after a gap. It reads no clock.
type Story struct {
	ResultFollows bool // on the same terminal, which then needs no failure from the story

	words   Style
	created time.Time
	phase   starling.Phase // told last
	since   time.Time      // the record told all up to here; zero: events did
	told    map[string]bool
	stand   time.Time // when it was last told how far the phase is
	log     Log
	logText strings.Builder

	remarkLines map[string]int // by wave and cause
	toldWaits   map[string]bool
}

// NewStory returns a story that has told nothing yet.
func NewStory(d *starling.Deployment, words Style) *Story {
	return &Story{words: words, created: d.CreatedAt, told: map[string]bool{}, remarkLines: map[string]int{}}
}

// Phase returns the phase that was told last.
func (s *Story) Phase() starling.Phase { return s.phase }

// line is the form of all lines: when, after the submission, what, and the rest.
func (s *Story) line(at time.Time, what, text string) Line {
	return Line{after: max(0, at.Sub(s.created)).Round(100 * time.Millisecond), what: what, text: text}
}

// once returns a line if the fact was not told before.
func (s *Story) once(key string, at time.Time, what, text string) []Line {
	if s.told[key] {
		return nil
	}
	s.told[key] = true
	return []Line{s.line(at, what, text)}
}

// Begin tells of the record that the submission gave.
func (s *Story) Begin(d *starling.Deployment) []Line {
	what := commitOf(d)
	if what == "" && !d.Artifact.IsZero() {
		what = d.Artifact.Short()
	}
	s.phase, s.stand = starling.PhaseQueued, d.CreatedAt
	lines := s.once("queued", d.CreatedAt, "queued", fmt.Sprintf("%s: %s of app %s, by %s, timeout %s", d.ID, what, d.App, d.Actor, d.Deadline.Sub(d.CreatedAt)))
	if what == "" || d.IsBuild() { // nothing is started
		return lines
	}
	for _, plan := range d.Spec.Deploy.SwitchPlans() {
		text := switchText(plan)
		isWorker := func(p starling.Part) bool { return p.Process == plan.Process && !p.Serves() }
		if s.words.Terminal && !plan.Overlap && slices.ContainsFunc(d.Spec.Deploy.Parts(), isWorker) {
			text = "process " + plan.Process + ": the previous release stops first"
		}
		lines = append(lines, s.once("switch "+plan.Process, d.CreatedAt, "switch", text)...)
	}
	return lines
}

// Record tells what the record says and was not told: after a gap, and at the end.
func (s *Story) Record(d *starling.Deployment) []Line {
	var out []Line
	for _, p := range d.Regions {
		if p.Placed {
			out = append(out, s.once("placed "+p.Name, d.PhaseAt, "placed", p.Name)...)
		}
	}
	s.since = d.PhaseAt
	if d.Phase.Terminal() {
		s.since = d.EndedAt
	}
	out = append(out, s.failures(s.since, d.Phase, d.Machines.Samples)...)
	if d.Phase != s.phase {
		s.phase, s.stand = d.Phase, s.since
		out = append(out, s.phaseLine(s.since, d.Reason))
	}
	return out
}

func (s *Story) phaseLine(at time.Time, reason string) Line {
	if s.ResultFollows && s.phase == starling.PhaseFailed {
		reason = ""
	}
	return s.line(at, string(s.phase), s.words.reasonLine(reason))
}

// Event tells of a committed change.
func (s *Story) Event(e *starling.Event) []Line {
	switch e.Type {
	case starling.EventDeploymentQueued, starling.EventBuildQueued:
		return nil // Begin told it
	case starling.EventDeploymentPhase, starling.EventBuildPhase:
		if e.Phase == s.phase || !e.At.After(s.since) {
			return nil
		}
		s.phase, s.stand = e.Phase, e.At
		return []Line{s.phaseLine(e.At, e.Detail)}
	case starling.EventDeploymentPlaced, starling.EventBuildPlaced:
		return s.once("placed "+e.Detail, e.At, "placed", e.Detail)
	}
	what, text := strings.TrimPrefix(e.Type, "deployment."), OneLine(e.Detail)
	if text == "" {
		text = "by " + e.Actor
	}
	return []Line{s.line(e.At, what, text)}
}

// Progress tells of machines that failed, and now and then how far the phase is.
func (s *Story) Progress(p *starling.DeploymentProgress) []Line {
	out := s.failures(p.At, p.Phase, p.Machines.Samples)
	quiet := p.Phase == s.phase && !p.Phase.Terminal() && p.At.Sub(s.stand) >= storyStandEvery
	out = append(out, s.waits(p, quiet)...)
	out = append(out, s.remarks(p)...)
	for _, a := range p.Ailments {
		for _, f := range a.Samples {
			if machine := f.Region + "/" + f.Node; !p.Phase.Terminal() {
				out = append(out, s.once("ailing "+machine, p.At, s.words.choose("ailing", "unhealthy"), machine+": "+s.words.sampleLine(&f))...)
			}
		}
	}
	for _, r := range p.Regions {
		if r.Placed && !p.Phase.Terminal() {
			out = append(out, s.once("placed "+r.Name, p.At, "placed", r.Name)...)
		}
	}
	if quiet {
		if text := standing(p, s.words.Terminal); text != "" {
			out = append(out, s.line(p.At, standingMark, text))
		}
		s.stand = p.At
	}
	return out
}

// maxRemarkLines bounds the lines for one cause in one wave, since a check's error may differ every time.
const maxRemarkLines = 5

func (s *Story) remarks(p *starling.DeploymentProgress) (out []Line) {
	for _, r := range p.Remarks {
		if key := fmt.Sprint("remark ", p.Wave, " ", r.Cause); s.remarkLines[key] < maxRemarkLines {
			lines := s.once(key+r.Text, p.At, "waiting", OneLine(r.String()))
			s.remarkLines[key] += len(lines)
			out = append(out, lines...)
		}
	}
	return out
}

func (s *Story) failures(at time.Time, phase starling.Phase, samples []starling.FailureSample) (out []Line) {
	if s.ResultFollows && phase == starling.PhaseFailed {
		return nil
	}
	for _, f := range samples {
		out = append(out, s.once("failed "+f.Region+"/"+f.Node+" "+f.Reason, at, "failed", fmt.Sprintf("%s/%s: %s", f.Region, f.Node, s.words.sampleLine(&f)))...)
	}
	return out
}

// Chunk returns the lines of the log that a piece has made whole; the rest is kept for the
// next piece.
func (s *Story) Chunk(c starling.LogChunk) []Line {
	s.logText.WriteString(s.log.Chunk(c))
	return s.LogLines(false)
}

// LogLines takes the whole lines out of the log, at the end also the last.
func (s *Story) LogLines(last bool) []Line {
	text := s.logText.String()
	end := strings.LastIndexByte(text, '\n') + 1
	if last {
		end = len(text)
	}
	s.logText.Reset()
	s.logText.WriteString(text[end:])
	var out []Line
	for l := range strings.Lines(text[:end]) {
		out = append(out, Line{text: printable(strings.TrimRight(l, "\r\n")), isLog: true})
	}
	return out
}

// standing says in a few words how far a phase is; empty where there is nothing to count.
func standing(p *starling.DeploymentProgress, terminal bool) string {
	var text string
	n := &p.Machines
	switch p.Phase {
	case starling.PhaseReplicating:
		done, total, placed := 0, 0, 0
		for _, r := range p.Regions {
			done, total = done+max(0, r.ChunksDone), total+max(0, r.ChunksTotal)
			if r.Placed {
				placed++
			}
		}
		text = fmt.Sprintf("%d of %d regions hold it, %d of %d chunks", placed, len(p.Regions), done, total)
	case starling.PhaseStaging:
		text = fmt.Sprintf("%d of %d machines hold it", n.Staged, n.Target)
	case starling.PhaseRollingOut:
		text = fmt.Sprintf("%s: %d of %d machines healthy", cmp.Or(p.Step, fmt.Sprintf("wave %d of %d", p.Wave+1, max(p.Waves, 1))), n.Healthy, n.Target)
	default:
		return ""
	}
	if n.Leaving.Target > 0 && p.Phase == starling.PhaseRollingOut {
		text += fmt.Sprintf(", stopped on %d of %d others", n.Leaving.Stopped, n.Leaving.Target)
	}
	if failed := n.Failed + n.Leaving.Failed; failed > 0 {
		text += fmt.Sprintf(", %d failed", failed)
	}
	if n.Absent > 0 && p.Phase != starling.PhaseReplicating {
		text += ", " + absentText(n)
	}
	if n.Broken > 0 {
		text += ", " + leftBehindText(n)
	}
	if p.Paused {
		text += "; paused"
	}
	if left := toGo(p, p.At, terminal); left != "" {
		text += "; " + left
	}
	return text
}

// toGo tells how long it will take, from now on, to the end or at least that of its phase;
// empty where nobody knows.
func toGo(p *starling.DeploymentProgress, now time.Time, terminal bool) string {
	switch left := p.EndsAt.Sub(now); {
	case terminal && left > 0 && left < time.Second:
	case left > 0:
		return fmt.Sprintf("about %s to go", roughly(left.Milliseconds()))
	case p.LeftMS > 0 && (!terminal || p.Phase != starling.PhaseRollingOut): // waves do not advance evenly, so that figure grows while one waits
		return fmt.Sprintf("about %s left in this phase", roughly(p.LeftMS))
	}
	return ""
}
