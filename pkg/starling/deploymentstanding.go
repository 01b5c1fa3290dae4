package starling

import (
	"cmp"
	"regexp"
	"slices"
	"strings"
)

// DeploymentStanding says what holds a deployment, why it ended and what undid it. Its texts are for people.
type DeploymentStanding struct {
	Hold    string `json:"hold,omitempty" doc:"What an unfinished deployment waits for a person to do"`
	Output  string `json:"output,omitempty" doc:"What the app printed on the machine that failed, without repetitions"`
	Failure string `json:"failure,omitempty" doc:"What that machine saw, with advice on further lines"`
	Reason  string `json:"reason,omitempty" doc:"Why the deployment ended"`
	Undo    string `json:"undo,omitempty" doc:"The automatic rollback that undid it, or why it is one"`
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
	if d.RevertedBy != "" {
		s.Undo = "failed while watched, which started rollback " + d.RevertedBy
	} else if d.Rollback != nil && d.Rollback.Reason != "" {
		s.Undo = "automatic rollback: " + d.Rollback.Reason
	}
	if decision, quoted := withoutSamples(d.Reason, d.Machines.Samples); quoted && !d.IsBuild() {
		f := d.Machines.Samples[0]
		failure, output, hasOutput := SplitReason(f.Reason)
		if hasOutput { // an error page says less than the output
			failure = quotedPageRE.ReplaceAllString(failure, "")
		}
		s.Reason, s.Failure, s.Output = decision, f.Region+"/"+f.Node+": "+failure, withoutRepeats(strings.Trim(output, "\n"))
	}
	return s
}

// withoutRepeats keeps the last of several equal errors at the end of output, as an app prints one for each health check.
func withoutRepeats(output string) string {
	lines, plain := strings.Split(output, "\n"), strings.Split(clockRE.ReplaceAllString(output, ""), "\n")
	for n, period := len(lines), 1; 2*period <= n; period++ {
		first := n - period // the repetitions begin here; the output may begin within one of their lines
		for first > 0 && (plain[first-1] == plain[first-1+period] || first == 1 && strings.HasSuffix(plain[period], plain[0])) {
			first--
		}
		if last := lines[n-period:]; first <= n-2*period && slices.ContainsFunc(last, errorLineRE.MatchString) {
			return strings.Join(slices.Concat(lines[:first], last), "\n")
		}
	}
	return output
}

// Brief has single lines, for lists. Output is the line that names an error; without one, its last line follows Failure.
func (s DeploymentStanding) Brief() DeploymentStanding {
	failure, _, _ := strings.Cut(s.Failure, "\n")
	s.Failure, s.Reason = Headline(strings.TrimSpace(failure+"\n"+s.Output)), Headline(s.Reason)
	if named := slices.ContainsFunc(strings.Split(s.Output, "\n"), errorLineRE.MatchString); named {
		s.Failure, s.Output = failure, strings.TrimPrefix(s.Failure, failure+": ")
	} else {
		s.Output = ""
	}
	return s
}

// Summary is the most important fact.
func (s DeploymentStanding) Summary() string { return cmp.Or(s.Hold, s.Output, s.Failure, s.Reason) }
