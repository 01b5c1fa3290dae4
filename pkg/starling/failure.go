package starling

import (
	"cmp"
	"strings"
)

// CutMark stands on a line of its own where lines of an app's output were left out.
const CutMark = "[…]"

// outputLabel introduces an app's output in a reason.
const outputLabel = "; its last output:"

// Failure is a machine's problem. In messages and records it is a reason with its ReasonParts, so no text is sent twice.
type Failure struct {
	Summary string // the problem as the agent describes it
	Output  string // an excerpt of what the app printed
	Advice  string // what follows Output, with its separator: a likely cause, or further problems
	// ErrorFirst says that the first line of Output is the app's error.
	ErrorFirst bool
}

// ReasonParts locates the fields of a Failure in its reason. It counts from the end, so it stays valid when the reason gets
// a prefix. It is zero without output.
type ReasonParts struct {
	OutputBytes int  `json:"output_bytes" doc:"Length of the app's output, which ends where the advice begins"`
	AdviceBytes int  `json:"advice_bytes,omitempty" doc:"Length of the advice at the end of the reason"`
	ErrorFirst  bool `json:"error_first,omitempty" doc:"The first line of the output is the app's error"`
}

// FailureOf is the inverse of Failure.Encode. It accepts any parts, and reasons of releases that sent none.
func FailureOf(reason string, p ReasonParts) Failure {
	if f, ok := p.split(reason); ok {
		return f
	}
	return storedFailure(reason)
}

func (p ReasonParts) split(reason string) (Failure, bool) {
	if p.OutputBytes <= 0 || p.AdviceBytes < 0 || p.AdviceBytes > len(reason) || p.OutputBytes > len(reason)-p.AdviceBytes {
		return Failure{}, false
	}
	end := len(reason) - p.AdviceBytes
	summary, ok := strings.CutSuffix(reason[:end-p.OutputBytes], outputLabel+"\n")
	return Failure{Summary: summary, Output: reason[end-p.OutputBytes : end], Advice: reason[end:], ErrorFirst: p.ErrorFirst}, ok
}

// String returns the reason.
func (f Failure) String() string {
	if f.Output == "" {
		return f.Summary + f.Advice
	}
	return f.Summary + outputLabel + "\n" + f.Output + f.Advice
}

// Encode returns f as messages and records hold it.
func (f Failure) Encode() (reason string, p ReasonParts) {
	if f.Output != "" {
		p = ReasonParts{OutputBytes: len(f.Output), AdviceBytes: len(f.Advice), ErrorFirst: f.ErrorFirst}
	}
	return f.String(), p
}

// Prefixed returns f with text before it.
func (f Failure) Prefixed(text string) Failure {
	f.Summary = text + f.Summary
	return f
}

// Join returns f, followed by sep and next. sep is left out if either is empty. The first output stays a field.
func (f Failure) Join(sep string, next Failure) Failure {
	switch {
	case f == Failure{}:
		return next
	case next == Failure{}:
		return f
	case f.Output == "":
		return next.Prefixed(f.String() + sep)
	}
	f.Advice += sep + next.String()
	return f
}

// Masked applies mask to each text of f.
func (f Failure) Masked(mask func(string) string) Failure {
	f.Summary, f.Output, f.Advice = mask(f.Summary), mask(f.Output), mask(f.Advice)
	return f
}

// Clipped shortens the reason to maxBytes. It keeps the app's error, and marks each cut.
func (f Failure) Clipped(maxBytes int) Failure {
	const minRoom = 60 // for a part of each field
	room := maxBytes - len(outputLabel+"\n")
	f = f.Masked(func(s string) string { return Clip(s, len(s)) }) // removes invalid bytes
	switch {
	case len(f.String()) <= maxBytes:
		return f
	case f.Output == "" || room < minRoom:
		return Failure{Summary: Clip(f.String(), maxBytes)}
	}
	f.Advice = Clip(f.Advice, max(room/4, room-len(f.Summary)-len(f.Output)))
	f.Summary = Clip(f.Summary, max(room/3, room-len(f.Output)-len(f.Advice)))
	if room -= len(f.Summary) + len(f.Advice); f.ErrorFirst {
		f.Output = firstLines(f.Output, room)
	} else {
		f.Output = Clip(f.Output, room)
	}
	return f
}

// firstLines returns the whole lines of text that fit into maxBytes, or else a part of the first.
func firstLines(text string, maxBytes int) string {
	const mark = "\n" + CutMark
	if len(text) <= maxBytes {
		return text
	}
	if end := strings.LastIndexByte(text[:maxBytes-len(mark)+1], '\n'); end > 0 {
		return strings.TrimSuffix(text[:end], mark) + mark
	}
	first, _, more := strings.Cut(text, "\n")
	if !more {
		return Clip(first, maxBytes)
	}
	return Clip(first, maxBytes-len(mark)) + mark
}

// ErrorLine returns the line of Output that names an error, or "".
func (f Failure) ErrorLine() string {
	if !f.ErrorFirst {
		return storedErrorLine(f.Output)
	}
	first, _, _ := strings.Cut(f.Output, "\n")
	return strings.TrimSpace(first)
}

// tellingLine is ErrorLine, or else the last line of Output.
func (f Failure) tellingLine() string {
	output := strings.TrimSpace(f.Output)
	return cmp.Or(f.ErrorLine(), strings.TrimSpace(output[strings.LastIndexByte(output, '\n')+1:]))
}

// Headline returns the summary's first line and the app's error, for places that have no room for a program's output.
func (f Failure) Headline() string {
	if f.Output == "" {
		return Headline(f.String())
	}
	first, _, _ := strings.Cut(f.Summary, "\n")
	return first + ": " + f.tellingLine()
}

// Failure returns the fields of s's reason.
func (s *FailureSample) Failure() Failure { return FailureOf(s.Reason, s.Parts) }

// ClipReason is Failure.Clipped for an encoded failure. It drops parts that do not fit the reason.
func ClipReason(reason string, p ReasonParts, maxBytes int) (string, ReasonParts) {
	if f, ok := p.split(reason); ok {
		return f.Clipped(maxBytes).Encode()
	}
	return Clip(reason, maxBytes), ReasonParts{}
}

// ReasonWithin returns s's reason in at most maxBytes, with the app's error.
func (s *FailureSample) ReasonWithin(maxBytes int) string {
	reason, _ := ClipReason(s.Reason, s.Parts, maxBytes)
	return reason
}

// Quote names the machine and its problem on one line of about maxBytes. Of the app's output, it keeps the error.
func (s *FailureSample) Quote(maxBytes int) Ending {
	oneLine := func(text string) string { return Clip(strings.Join(strings.Fields(text), " "), maxBytes) }
	f := s.Failure()
	return Ending{Decision: s.Node + ": " + oneLine(f.Summary), Error: oneLine(f.tellingLine())}
}

// Ending has the fields of a reason that quotes machines: why a deployment ended, or why a release was rolled back.
type Ending struct {
	Decision string `json:"decision" doc:"The reason, without the app's output and the quoted samples"`
	Error    string `json:"error,omitempty" doc:"The line of the app's output that the reason quotes"`
	Sampled  bool   `json:"sampled,omitempty" doc:"The reason quotes the samples of the deployment's machines"`
}

// Prefixed returns e with text before its decision.
func (e Ending) Prefixed(text string) Ending {
	e.Decision = text + e.Decision
	return e
}

// String returns the reason of an ending that quotes no samples.
func (e Ending) String() string {
	if e.Error == "" {
		return e.Decision
	}
	return e.Decision + outputLabel + " " + e.Error
}
