package control

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/starlingdeploy/starling/internal/base/namelist"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server/control/workers"
)

// maxNamedInAnswer bounds the deployments, workers or machines that one sentence names.
const maxNamedInAnswer = 5

// AnswerInput is what an answer needs beside the deployment and its reports.
type AnswerInput struct {
	Nodes   []starling.Node                                 // of this region
	heard   time.Time                                       // last heartbeat of its build
	Regions func(name string) (starling.RegionStatus, bool) // of others
	links   []starling.RegionLink                           // into its regions

	line     *workers.JobLine
	failedOn []string // workers that have lost or failed its build

	brief bool // omit the machines that were slowest to fetch
}

// answer says in whole sentences what a deployment under way waits for, who or what can
// change that, and for how long it has been so. Pure: the same view and observations give the
// same words.
func (c *Deciding) answer(waits []wait, s *AnswerInput) (out []string) {
	for _, line := range c.remarkLines() { // first, because the page shows only a few sentences
		out = append(out, "Machine "+line+".")
	}
	if !slices.ContainsFunc(waits, func(w wait) bool { return !w.Later }) {
		out = append(out, c.nothingHolds())
	}
	for _, w := range waits {
		out = append(out, w.sentences(s)...)
	}
	if c.Dep.Phase == starling.PhaseReplicating && slices.ContainsFunc(waits, func(w wait) bool { return w.Region != "" }) {
		out = append(out, c.whyGate()...)
	}
	if c.Dep.Order != starling.OrderCatchUp && (c.Dep.Phase == starling.PhaseStaging || c.Dep.Phase == starling.PhaseRollingOut) {
		out = append(out, c.whyBroken()...)
		if c.Dep.IsBuild() {
			out = append(out, "Machines pause staging while they download a deployment.")
		}
	}
	return append(out, c.whyUnreachable()...)
}

func (c *Deciding) nothingHolds() string {
	if c.Dep.Phase == starling.PhaseQueued {
		return "Its artifact is ready and it is about to start."
	}
	return "Nothing holds it: it is about to take its next step."
}

func (w *wait) sentences(s *AnswerInput) []string {
	switch {
	case w.explain != nil:
		return w.explain(s)
	case w.Command != "":
		return sentence("%s: run `%s` to continue.", capital(w.Text), w.Command)
	}
	return sentence("%s.", capital(w.Text))
}

func sentence(format string, args ...any) []string { return []string{fmt.Sprintf(format, args...)} }

// missedTexts words the present waits for waits_for and for the reason of a failure.
func missedTexts(waits []wait) (out []string) {
	for _, w := range waits {
		if !w.Later {
			out = append(out, cmp.Or(w.missed, w.Text))
		}
	}
	return out
}

// deadlineReason says in which phase the deadline passed and what was missing.
func (c *Deciding) deadlineReason() string {
	span := cmp.Or(c.Dep.Spec.Deploy.Deadline.D(), c.Dep.Deadline.Sub(c.Dep.CreatedAt))
	waits := c.waits()
	if i := slices.IndexFunc(waits, func(w wait) bool { return w.Kind == starling.WaitPaused }); i >= 0 {
		waits[i].missed = "paused"
	}
	return fmt.Sprintf("deadline of %s passed in phase %s: %s", Brief(span), c.Dep.Phase, cmp.Or(strings.Join(missedTexts(waits), "; "), "its next step came too late"))
}

func (c *Deciding) ago(at time.Time) string {
	return Brief(max(0, c.Obs.Now.Sub(at)).Truncate(time.Second))
}

// Named lists a few and counts the others.
func Named(all []string, none string) string {
	return cmp.Or(namelist.First(all, maxNamedInAnswer), none)
}

func capital(s string) string {
	if s == "" || s[0] < 'a' || s[0] > 'z' {
		return s
	}
	return string(s[0]-'a'+'A') + s[1:]
}
