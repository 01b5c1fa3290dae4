package starling

import (
	"cmp"
	"regexp"
	"strings"
)

// DeploymentStanding says what blocks a deployment, why it ended and which rollback undid it. Its texts are for people.
type DeploymentStanding struct {
	Hold    string `json:"hold,omitempty" doc:"What an unfinished deployment waits for: a person, a repair, or the end of a freeze"`
	Output  string `json:"output,omitempty" doc:"What the app printed on the machine that failed, its error first. […] marks lines that were left out"`
	Failure string `json:"failure,omitempty" doc:"What that machine saw, with advice on further lines"`
	Reason  string `json:"reason,omitempty" doc:"Why the deployment ended"`
	Undo    string `json:"undo,omitempty" doc:"The automatic rollback that undid it, or why it is one"`

	errorLine string // of Output; empty if it names no error
}

var quotedPageRE = regexp.MustCompile(`: "\s*<(\\.|[^"\\\n])*"`)

// Standing returns the description of d that the API, the CLI and the page all show.
func (d *Deployment) Standing() DeploymentStanding {
	s := DeploymentStanding{Reason: d.Reason, Hold: d.hold()}
	if d.RevertedBy != "" {
		s.Undo = "failed while watched, which started rollback " + d.RevertedBy
	} else if d.IsAutomaticRollback() {
		e := d.Rollback.Undoing()
		if s.Undo, s.Output = "automatic rollback: "+e.Decision, e.Error; e.Error != "" {
			s.errorLine = "the undone release failed with: " + e.Error
		}
	}
	if !d.IsBuild() {
		s.addEnding(d)
	}
	return s
}

// addEnding sets Reason to the decision that ended d, and Failure and Output to the report of the first failed machine.
func (s *DeploymentStanding) addEnding(d *Deployment) {
	e := d.Ending
	if e == (Ending{}) {
		e = storedEnding(d)
	}
	switch s.Reason = e.Decision; {
	case e.Sampled && len(d.Machines.Samples) > 0:
		sample := &d.Machines.Samples[0]
		f := sample.Failure()
		if f.Output != "" { // an error page says less than the output
			f.Summary = quotedPageRE.ReplaceAllString(f.Summary, "")
		}
		s.Failure, s.Output, s.errorLine = sample.Region+"/"+sample.Node+": "+f.Summary+f.Advice, f.Output, f.ErrorLine()
		if !f.ErrorFirst {
			s.Output = withoutRepeats(strings.Trim(f.Output, "\n"))
		}
	case e.Error != "":
		s.Output, s.errorLine = e.Error, e.Error
	}
}

// Brief shortens each text to one line, for lists. Output is the line that names an error; without one, its last line follows Failure.
func (s DeploymentStanding) Brief() DeploymentStanding {
	s.Failure, _, _ = strings.Cut(s.Failure, "\n")
	if s.errorLine == "" {
		s.Failure = Failure{Summary: s.Failure, Output: s.Output}.Headline()
	}
	s.Output, s.Reason, s.errorLine = s.errorLine, Headline(s.Reason), ""
	return s
}

// Summary returns the first of Hold, Output, Failure and Reason that is set.
func (s DeploymentStanding) Summary() string { return cmp.Or(s.Hold, s.Output, s.Failure, s.Reason) }
