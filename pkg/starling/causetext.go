package starling

import (
	"regexp"
	"slices"
	"strings"
)

// This file alone reads Starling's own sentences. It recognizes those that releases up to 0.5.0 stored, whose records
// have no codes, and the reasons of releases up to 0.7.0, which have no ReasonParts or Ending. The sentences are copies,
// because released text never changes. A new cause gets no entry here.

// endPrefixes are the beginnings of deployments' reasons. The first match counts.
var endPrefixes = []struct {
	text  string
	cause Cause
}{
	{"cancelled by rollback ", CausePreempted},
	{"cancelled by stop ", CausePreempted},
	{"cancelled by", CauseCancelled},
	{"aborted by", CauseAborted},
	{"the push changes no file in source.paths", CauseUnrelatedPush},
	{"the branch has moved on", CauseLatePush},
	{"metric ", CauseMetric},
}

func endCauseOf(reason string) Cause {
	summary := storedFailure(withoutRollbackPrefix(reason)).Summary
	for _, p := range endPrefixes {
		if strings.HasPrefix(summary, p.text) {
			return p.cause
		}
	}
	if strings.Contains(summary, " crashed or failed, ") {
		return CauseCrashed
	}
	return ""
}

// withoutRollbackPrefix removes what a failed rollback's reason says about the release that still runs.
func withoutRollbackPrefix(reason string) string {
	if _, cause, ok := strings.Cut(reason, ". Cause: "); ok && strings.HasPrefix(reason, "the rollback failed: ") {
		return cause
	}
	return reason
}

func statesAbortBy(reason, actor string) bool {
	rest, ok := strings.CutPrefix(withoutRollbackPrefix(reason), strings.TrimSpace("aborted by "+actor))
	return ok && (rest == "" || strings.HasPrefix(rest, ": "))
}

func statesVerdict(d *Deployment, v MetricVerdict) bool {
	return strings.HasSuffix(d.Reason, d.VerdictText(v))
}

func verdictCauseOf(reason string) Cause {
	if strings.Contains(reason, "too little traffic") {
		return CauseLittleTraffic
	}
	return ""
}

func sampleCauseOf(reason string) Cause {
	switch {
	case strings.HasPrefix(reason, "its state is unknown, because its reports do not reach "):
		return CauseUnreported
	case strings.Contains(reason, "no answer within health.timeout"):
		return CauseCheckTimeout
	}
	return ""
}

func statesPrevious(reason string) bool {
	return strings.Contains(reason, "the release still running: ")
}

func statesFault(reason string) bool {
	return strings.HasPrefix(reason, "the machine appears to be broken (")
}

const storedOutputLabel, earlierLabel = "; its last output:", "earlier output: "

// storedFailure separates a machine's reason from the output of the app.
func storedFailure(reason string) Failure {
	summary, output, _ := strings.Cut(reason, storedOutputLabel)
	if output = strings.TrimPrefix(strings.TrimPrefix(output, " "), "\n"); output == "" {
		return Failure{Summary: summary}
	}
	return Failure{Summary: summary, Output: output}
}

// storedQuotation separates a reason from the error that FailureSample.Quote has put at its end.
func storedQuotation(reason string) Ending {
	f := storedFailure(reason)
	return Ending{Decision: f.Summary, Error: strings.TrimSpace(f.Output)}
}

// storedEnding finds the fields of a deployment's reason.
func storedEnding(d *Deployment) Ending {
	if decision, quoted := withoutSamples(d.Reason, d.Machines.Samples); quoted {
		return Ending{Decision: decision, Sampled: true}
	}
	if d.EndCause() == CauseCrashed {
		return storedQuotation(d.Reason)
	}
	return Ending{Decision: d.Reason}
}

// storedAnswer removes the app's output from the sentences of an answer.
func storedAnswer(answer []string) (terse []string) {
	for _, sentence := range answer {
		terse = append(terse, storedFailure(sentence).Summary)
	}
	return terse
}

// withoutSamples removes the failed machines that a deployment's reason quotes, for display. A clipped quotation keeps its end.
func withoutSamples(reason string, samples []FailureSample) (decision string, quoted bool) {
	if len(samples) == 0 {
		return reason, false
	}
	last := samples[len(samples)-1].Reason
	ending := last[max(0, len(last)-20):]
	before, quotations, _ := strings.Cut(reason, ": "+samples[0].Region+"/"+samples[0].Node+": ")
	if end := strings.LastIndex(quotations, ending); end >= 0 && quotations != "" {
		return before + quotations[end+len(ending):], true
	}
	return reason, false
}

// errorLineRE matches the line in which most runtimes name an error.
var errorLineRE = regexp.MustCompile(`^\s*([\w.]*(Error|Exception)\b|panic:|earlier output:)`)

// Headline shortens a text that has no fields, such as a build's error with the end of its log: to its first line, and the
// likeliest error. For a machine's problem, use Failure.Headline.
func Headline(reason string) string {
	first, rest, more := strings.Cut(strings.TrimSpace(reason), "\n")
	if !more {
		return reason
	}
	return strings.TrimSuffix(first, storedOutputLabel) + ": " + Failure{Output: rest}.tellingLine()
}

// storedErrorLine returns the last line of output that names an error, or "".
func storedErrorLine(output string) (last string) {
	for line := range strings.Lines(output) {
		if errorLineRE.MatchString(line) {
			last = line
		}
	}
	return strings.TrimPrefix(strings.TrimSpace(last), earlierLabel)
}

var clockRE = regexp.MustCompile(`\d\d:\d\d:\d\d[.,\d]*`)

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

// SplitImageMark takes the place of a digest in an image with split layers. Starling 0.7.0 therefore refuses such an image, with an
// error that quotes the mark.
const SplitImageMark = "upgrade this agent: the image needs Starling 0.8.0 or later"

// RefusesSplitImage reports whether a stored reason is an error that quotes SplitImageMark.
func RefusesSplitImage(reason string) bool { return strings.Contains(reason, SplitImageMark) }
