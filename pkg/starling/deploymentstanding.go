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
	digitsRE     = regexp.MustCompile(`\d+`)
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
	for _, f := range d.Machines.Samples {
		machine := f.Region + "/" + f.Node + ": "
		if decision, named := withoutSample(d.Reason, machine); named {
			failure, output, hasOutput := SplitReason(f.Reason)
			if hasOutput { // an error page says less than the output
				failure = quotedPageRE.ReplaceAllString(failure, "")
			}
			s.Reason, s.Failure, s.Output = decision, machine+failure, lastRepetition(strings.Trim(output, "\n"))
			break
		}
	}
	return s
}

// lastRepetition shortens output that ends with the same error several times, as after each health check.
func lastRepetition(output string) string {
	lines, plain := strings.Split(output, "\n"), strings.Split(digitsRE.ReplaceAllString(output, "0"), "\n")
	for n, period := len(lines), 1; 2*period <= n; period++ {
		if last := lines[n-period:]; slices.Equal(plain[n-period:], plain[n-2*period:n-period]) && slices.ContainsFunc(last, errorLineRE.MatchString) {
			return strings.Join(last, "\n")
		}
	}
	return output
}

// Brief keeps only the line of the output that names an error, and the first of the failure. It is for lists.
func (s DeploymentStanding) Brief() DeploymentStanding {
	lines := slices.DeleteFunc(strings.Split(s.Output, "\n"), func(line string) bool { return !errorLineRE.MatchString(line) })
	s.Output = strings.TrimSpace(strings.Join(lines[max(0, len(lines)-1):], ""))
	s.Failure, _, _ = strings.Cut(s.Failure, "\n")
	s.Reason = Headline(s.Reason)
	return s
}

// Summary is the most important fact.
func (s DeploymentStanding) Summary() string { return cmp.Or(s.Hold, s.Output, s.Failure, s.Reason) }
