package view

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// Widths in the table of deployments.
const (
	historyFixedColumns = 41 // the columns before BY, with their gaps, but without RELEASE
	maxActorColumns     = 24
	minWhatColumns      = 8
)

// HistoryTable has a row for each deployment. A line below it gives a failure's reason, a rejection, an automatic rollback or an emergency approval.
func (s Style) HistoryTable(all []starling.HistoryEntry) string {
	if len(all) == 0 {
		return "no deployments\n"
	}
	width, actorColumns, releaseColumns := cmp.Or(s.Columns, wrapColumns), 0, len("RELEASE")
	for i := range all {
		actorColumns = min(max(actorColumns, len(all[i].Actor)), maxActorColumns)
		releaseColumns = max(releaseColumns, len(s.releaseCell(&all[i])))
	}
	table := s.Table("STARTED\tID\tRELEASE\tRESULT\tBY\tWHAT", func(row func(...any)) {
		for i := range all {
			e, result := &all[i], any(all[i].Phase)
			if e.Phase == starling.PhaseSucceeded && e.State == starling.ReleaseRejected {
				result = string(e.Phase) // not green
			}
			row(e.CreatedAt.Local().Format("01-02 15:04"), e.ID, s.releaseCell(e), result, fit(e.Actor, maxActorColumns),
				cutTo(historySummary(e), max(minWhatColumns, width-historyFixedColumns-releaseColumns-actorColumns-3)))
		}
	})
	lines := strings.SplitAfter(table, "\n")
	for i := range all {
		if a := all[i].Approval; a != nil && a.Emergency != "" {
			lines[i+1] += wrapIndented(OneLine("EMERGENCY by " + a.By + ": " + a.Emergency))
		}
		facts := []string{all[i].Standing.Summary(), all[i].Standing.Undo}
		if s.Terminal && all[i].Rejection != "" {
			facts = append(facts, stateFact(all[i].State, all[i].Rejection))
		}
		for _, fact := range facts {
			if fact != "" {
				lines[i+1] += "  " + fit(OneLine(fact), max(minWhatColumns, width-2)) + "\n"
			}
		}
	}
	return strings.Join(lines, "")
}

// releaseCell has the number of a deployment's release and, on a terminal, its state.
func (s Style) releaseCell(e *starling.HistoryEntry) string {
	number := ""
	if e.Phase == starling.PhaseSucceeded && e.Release != 0 {
		number = fmt.Sprint(e.Release)
	}
	return OrDash(strings.TrimSpace(number + " " + s.choose("", StateText(e.State))))
}

// historySummary puts the most important facts first, because its end may be cut.
func historySummary(e *starling.HistoryEntry) string {
	what := cmp.Or(e.SHA[:min(7, len(e.SHA))], e.Image[strings.LastIndexByte(e.Image, '/')+1:], e.Ref, "artifact "+e.Artifact.Short())
	if ref := cmp.Or(e.Branch, e.Ref); e.SHA != "" && !strings.HasPrefix(e.SHA, ref) {
		what += " (" + ref + ")"
	}
	switch {
	case e.Order != "":
		return string(e.Order)
	case e.RollbackOf != "":
		return "rollback to " + what
	case e.Promotion != nil:
		what += " from " + e.Promotion.Environment
	}
	if l := e.Commits; l != nil && len(l.Commits) > 0 {
		what += " " + l.Commits[0].Subject
	}
	if len(e.Changes) > 0 {
		what += "; " + countOf(len(e.Changes), "setting") + " changed"
	}
	return what
}
