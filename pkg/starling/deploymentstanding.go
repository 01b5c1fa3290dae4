package starling

import (
	"cmp"
	"regexp"
	"slices"
	"strings"
)

// DeploymentStanding says what holds a deployment, why it ended and what undid it. Its texts are for people.
type DeploymentStanding struct {
	Hold    string `json:"hold,omitempty" doc:"What an unfinished deployment waits for: a person, or the end of a freeze"`
	Output  string `json:"output,omitempty" doc:"What the app printed on the machine that failed, without repetitions"`
	Failure string `json:"failure,omitempty" doc:"What that machine saw, with advice on further lines"`
	Reason  string `json:"reason,omitempty" doc:"Why the deployment ended"`
	Undo    string `json:"undo,omitempty" doc:"The automatic rollback that undid it, or why it is one"`

	errorLine string // of Output; empty if it names no error
}

var (
	quotedPageRE = regexp.MustCompile(`: "\s*<(\\.|[^"\\\n])*"`)
	clockRE      = regexp.MustCompile(`\d\d:\d\d:\d\d[.,\d]*`)
)

// Standing is the one account of a deployment that all screens show.
func (d *Deployment) Standing() DeploymentStanding {
	s := DeploymentStanding{Reason: d.Reason}
	switch {
	case d.Phase.Terminal():
	case d.Paused:
		s.Hold = "paused until you run `starling resume " + d.ID + "`"
	case d.Phase == PhaseAwaitingApproval:
		s.Hold = "waits for `starling approve " + d.ID + "`"
	}
	var output string
	if d.RevertedBy != "" {
		s.Undo = "failed while watched, which started rollback " + d.RevertedBy
	} else if d.Rollback != nil && d.Rollback.Reason != "" {
		s.Undo, output, _ = SplitReason("automatic rollback: " + d.Rollback.Reason)
		if output != "" {
			s.errorLine = "the undone release failed with:" + output
		}
	}
	switch decision, quoted := withoutSamples(d.Reason, d.Machines.Samples); {
	case d.IsBuild():
	case quoted:
		f := d.Machines.Samples[0]
		if s.Failure, output, quoted = SplitReason(f.Reason); quoted { // an error page says less than the output
			s.Failure = quotedPageRE.ReplaceAllString(s.Failure, "")
		}
		s.Reason, s.Failure, s.errorLine = decision, f.Region+"/"+f.Node+": "+s.Failure, ""
		if lines := strings.Split(output, "\n"); slices.ContainsFunc(lines, errorLineRE.MatchString) {
			s.errorLine = likeliestError(lines)
		}
	case d.EndCause() == CauseCrashed: // see FailureSample.Quote
		s.Reason, output, _ = SplitReason(d.Reason)
		s.errorLine = strings.TrimSpace(output)
	}
	s.Output = withoutRepeats(strings.Trim(strings.TrimPrefix(output, " "), "\n"))
	return s
}

// withoutRepeats keeps the last of several equal errors at the end of output, as an app prints one for each health check.
func withoutRepeats(output string) string {
	var lines, plain []string
	for line := range strings.SplitSeq(output, "\n") {
		text, quoted := strings.CutPrefix(clockRE.ReplaceAllString(line, ""), earlierLabel)
		if !quoted || !slices.ContainsFunc(plain, func(shown string) bool { return strings.Contains(shown, text) }) {
			lines, plain = append(lines, line), append(plain, text)
		}
	}
	isEvent := func(line string) bool { return errorLineRE.MatchString(line) || clockRE.MatchString(line) } // not a stack frame
	for n, period := len(lines), 1; period < n; period++ {
		first := n - period // the repetitions begin here; the output may begin within one of them
		for first > 0 && (plain[first-1] == plain[first-1+period] || first == 1 && strings.HasSuffix(plain[period], plain[0])) {
			first--
		}
		if (first == 0 || first <= n-2*period) && slices.ContainsFunc(lines[first:n-period], isEvent) {
			return strings.Join(slices.Concat(lines[:first], lines[n-period:]), "\n")
		}
	}
	return strings.Join(lines, "\n")
}

// Brief has single lines, for lists. Output is the line that names an error; without one, its last line follows Failure.
func (s DeploymentStanding) Brief() DeploymentStanding {
	s.Failure, _, _ = strings.Cut(s.Failure, "\n")
	if s.errorLine == "" {
		s.Failure = Headline(strings.TrimSpace(s.Failure + "\n" + s.Output))
	}
	s.Output, s.Reason, s.errorLine = s.errorLine, Headline(s.Reason), ""
	return s
}

// Summary is the most important fact.
func (s DeploymentStanding) Summary() string { return cmp.Or(s.Hold, s.Output, s.Failure, s.Reason) }

// Quote names the machine and its problem on one line of about maxBytes. Of the app's output, it keeps the error.
func (s *FailureSample) Quote(maxBytes int) string {
	oneLine := func(text string) string { return Clip(strings.Join(strings.Fields(text), " "), maxBytes) }
	summary, output, hasOutput := SplitReason(s.Reason)
	if !hasOutput {
		return s.Node + ": " + oneLine(summary)
	}
	return s.Node + ": " + oneLine(summary) + outputLabel + " " + oneLine(likeliestError(strings.Split(strings.TrimSpace(output), "\n")))
}
