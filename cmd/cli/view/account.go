package view

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// maxSourcesShown bounds the table of sources; --json has all.
const maxSourcesShown = 12

// sourceWords name the kinds of sources for people.
var sourceWords = map[starling.SourceKind]string{
	starling.SourceCache: "caches", starling.SourceRack: "same rack", starling.SourceZone: "same zone",
	starling.SourceRegion: "same region", starling.SourceLocal: "own disk",
}

// boundWords name the bounds for people.
var boundWords = map[starling.Bound]string{
	starling.BoundOwnLink: "its own link", starling.BoundPeerLink: "links of peers", starling.BoundCache: "caches",
	starling.BoundDisk: "its disk", starling.BoundCPU: "CPU", starling.BoundWaiting: "waiting for peers to have the chunks",
	starling.BoundPrepare: "manifest and clones", starling.BoundUnknown: "not known yet",
}

func inWords[K ~string](words map[K]string, k K) string {
	if w := words[k]; w != "" {
		return w
	}
	return string(k)
}

// Account shows how an artifact came to one machine.
func (s Style) Account(a *starling.Account) string {
	state, limit := "still in progress", "no download cap"
	if !a.EndedAt.IsZero() {
		state = "done " + a.EndedAt.Local().Format(time.DateTime)
	}
	if a.CapBytesPerSecond > 0 {
		limit = "download cap " + rateOf(a.CapBytesPerSecond)
	}
	head := fmt.Sprintf("%s in %s (zone %s, rack %s): %s of %s in %s, %s\n\n", a.Node, a.Region, OrDash(a.Zone), OrDash(a.Rack),
		a.Artifact.Short(), HumanBytes(a.Bytes.Artifact), MS(a.TookMS), state)
	bounds := s.Table("BOUND BY\tTIME\tSHARE\tCHUNKS", func(row func(...any)) {
		for _, t := range a.Time {
			if t.MS > 0 || t.Chunks > 0 {
				row(inWords(boundWords, t.Bound), MS(t.MS), Percent(t.MS, a.TookMS), t.Chunks)
			}
		}
	})
	rate := fmt.Sprintf("best rate since this machine started: %s; %s\n\n", rateOf(a.BestBytesPerSecond), limit)
	return head + s.bytesTable(a.Bytes, "held before", HumanBytes(a.HeldBytes)) + "\n" + bounds + rate + s.sourceTable(a)
}

func rateOf(bytesPerSecond int64) string {
	return fmt.Sprintf("%.1f MB/s", float64(bytesPerSecond)/1e6)
}

// sourceTable lists the sources that gave most, and all that are distrusted.
func (s Style) sourceTable(a *starling.Account) string {
	var got int64
	for i := range a.Sources {
		got += a.Sources[i].Bytes
	}
	sources := slices.Clone(a.Sources)
	slices.SortStableFunc(sources, func(x, y starling.SourceAccount) int {
		if (x.Distrusted != "") != (y.Distrusted != "") { // liars are never cut off
			if x.Distrusted != "" {
				return -1
			}
			return 1
		}
		return int(min(max(y.Bytes-x.Bytes, -1), 1))
	})
	shown := sources[:min(len(sources), maxSourcesShown)]
	text := s.Table("SOURCE\tWHERE\tBYTES\tSHARE\tRATE\tWAIT\tFAILED\tDISTRUSTED", func(row func(...any)) {
		for _, s := range shown {
			wait := "-"
			if n := requestsOf(&s); n > 0 {
				wait = MS(s.WaitMS / n)
			}
			name := s.Name
			if name == "" {
				name = "(others)"
			}
			row(name, inWords(sourceWords, s.Kind), HumanBytes(s.Bytes), Percent(s.Bytes, got), rateOf(s.BytesPerSecond()), wait, failuresOf(&s), s.Distrusted)
		}
	})
	if len(sources) > len(shown) {
		text += fmt.Sprintf("and %d more: --json shows all\n", len(sources)-len(shown))
	}
	return text
}

func requestsOf(s *starling.SourceAccount) int64 {
	n := int64(s.Chunks)
	for _, failed := range s.Failures {
		n += int64(failed)
	}
	return n
}

func failuresOf(s *starling.SourceAccount) string {
	var parts []string
	for _, reason := range slices.Sorted(maps.Keys(s.Failures)) {
		parts = append(parts, fmt.Sprintf("%d %s", s.Failures[reason], reason))
	}
	return OrDash(strings.Join(parts, ", "))
}

// Chunks lists chunks in the order in which they came.
func (s Style) Chunks(a *starling.Account) string {
	text := s.Table("CHUNK\tSOURCE\tWHERE\tTOOK\tBOUND BY", func(row func(...any)) {
		for i, chunk := range a.Trace.Chunk {
			s := &a.Sources[a.Trace.Source[i]]
			row(chunk, OrDash(s.Name), inWords(sourceWords, s.Kind), MS(int64(a.Trace.TookMS[i])), inWords(boundWords, a.Time[a.Trace.Bound[i]].Bound))
		}
	})
	if a.Trace.Omitted > 0 {
		text += fmt.Sprintf("and %d more, included only in the totals\n", a.Trace.Omitted)
	}
	return text
}
