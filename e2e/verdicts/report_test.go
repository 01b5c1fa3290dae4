package verdicts

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

type result struct {
	scenario
	got    verdict
	took   time.Duration // from the submission to the deployment's end, or to the start of the watch's rollback
	reason string
}

func (r *result) wrong() bool { return r.got == unsettled || r.want() != either && r.got != r.want() }

func (r *result) String() string {
	return fmt.Sprintf("%s (check of %s): %s after %.0f s: %s", r.name, r.healthPath, r.got, r.took.Seconds(), strings.Join(strings.Fields(r.reason), " "))
}

func filter(results []*result, keep func(*result) bool) []*result {
	return slices.DeleteFunc(slices.Clone(results), func(r *result) bool { return !keep(r) })
}

// tally counts the wrong and all results with one expectation.
func tally(results []*result, want verdict) (wrong, all int) {
	results = filter(results, func(r *result) bool { return r.want() == want })
	return len(filter(results, (*result).wrong)), len(results)
}

// summary gives each verdict of a cell with its median time.
func summary(cell []*result) string {
	var parts []string
	for _, v := range []verdict{kept, reverted, unsettled} {
		same := filter(cell, func(r *result) bool { return r.got == v })
		if len(same) == 0 {
			continue
		}
		slices.SortFunc(same, func(a, b *result) int { return cmp.Compare(a.took, b.took) })
		median := same[len(same)/2]
		text := fmt.Sprintf("%s %.0f s", v, median.took.Seconds())
		if len(cell) > 1 {
			text = fmt.Sprint(len(same), " ", text)
		}
		if median.wrong() {
			text = "**" + text + "**"
		} else if median.want() == either {
			text = "(" + text + ")"
		}
		parts = append(parts, text)
	}
	return strings.Join(parts, ", ")
}

func report(results []*result) string {
	row := func(cells []string) string { return "| " + strings.Join(cells, " | ") + " |" }
	head := []string{"release", "right verdict"}
	for _, tr := range traffics {
		head = append(head, tr.name)
	}
	lines := []string{"", row(head), strings.Repeat("|---", len(head)) + "|"}
	for _, rel := range releases {
		cells := []string{rel.name, string(rel.want)}
		for _, tr := range traffics {
			cells = append(cells, summary(filter(results, func(r *result) bool { return r.release == rel && r.traffic == tr })))
		}
		lines = append(lines, row(cells))
	}
	goodWrong, good := tally(results, kept)
	badWrong, bad := tally(results, reverted)
	lines = append(lines, "", "Bold: wrong. In parentheses: either verdict is right. Times are medians.",
		fmt.Sprintf("Wrong: %d of %d good releases, and %d of %d bad ones. Either: %d. Seed: %d.", goodWrong, good, badWrong, bad, len(results)-good-bad, *seed), "")
	for _, r := range filter(results, (*result).wrong) {
		lines = append(lines, "- "+r.String())
	}
	return strings.Join(lines, "\n")
}

// checkLimits allows 1 good release in 100 to be reverted. A bad release may stay only if it is just slow.
func checkLimits(results []*result) (err error) {
	if wrong, all := tally(results, kept); 100*wrong > all {
		err = fmt.Errorf("%d of %d good releases did not stay, more than 1 in 100", wrong, all)
	}
	for _, r := range filter(results, (*result).wrong) {
		if r.got == unsettled || r.got == kept && r.release.fault != noFault {
			err = errors.Join(err, fmt.Errorf("%s: %s, want %s", r.name, r.got, r.want()))
		}
	}
	return err
}

func TestLimits(t *testing.T) {
	results := func(n int, cell string, got verdict) []*result {
		all := scenarios(0)
		i := slices.IndexFunc(all, func(s scenario) bool { return strings.HasPrefix(s.name, cell) })
		return slices.Repeat([]*result{{scenario: all[i], got: got}}, n)
	}
	for _, c := range []struct {
		others int // good releases that stayed
		cell   string
		got    verdict
		passes bool
	}{
		{99, "hotfix-busy", reverted, true},
		{98, "hotfix-busy", reverted, false},
		{99, "404-few", kept, false},
		{99, "crash-none", kept, false},
		{99, "404-probes", kept, true},
		{99, "404-probes", unsettled, false},
	} {
		if err := checkLimits(append(results(c.others, "same-busy", kept), results(1, c.cell, c.got)...)); (err == nil) != c.passes {
			t.Errorf("%+v: %v", c, err)
		}
	}
}
