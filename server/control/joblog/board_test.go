package joblog

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestLogBounds(t *testing.T) {
	b := NewBoard()
	at := time.Unix(0, 0)
	piece := bytes.Repeat([]byte("x"), rpc.MaxLogPostBytes)
	next := int64(0)
	for range 2 * maxLogBytesPerJob / rpc.MaxLogPostBytes {
		next = b.Append("d1", "build.1", 1, next, piece, at)
	}
	first := b.logs["d1"].section("build.1")
	if next != 2*maxLogBytesPerJob || len(first.data) != starling.MaxLogSectionBytes || first.whole() {
		t.Errorf("took %d bytes, kept %d", next, len(first.data))
	}
	for i := range 2 * starling.MaxLogSections {
		b.Append("d1", fmt.Sprintf("hook.%d", i), 1, 0, piece, at)
	}
	kept := 0
	for _, s := range b.logs["d1"].sections {
		kept += len(s.data)
	}
	if len(b.logs["d1"].sections) != starling.MaxLogSections || kept != maxLogBytesPerJob {
		t.Errorf("%d sections, %d bytes in all", len(b.logs["d1"].sections), kept)
	}
	for i := range maxLogJobs + 10 {
		b.Append(strings.Repeat("a", i+1), "build.1", 1, 0, []byte("x"), at.Add(time.Duration(i+1)*time.Second))
	}
	if len(b.logs) != maxLogJobs {
		t.Errorf("%d logs, want %d", len(b.logs), maxLogJobs)
	}
	if _, ok := b.logs["d1"]; ok {
		t.Error("the oldest log is still there")
	}
}

func TestEveryRunButOneInProgressHasEnded(t *testing.T) {
	for phase, want := range map[starling.Phase][]bool{starling.PhaseBuilding: {true, false}, starling.PhaseReplicating: {true, true}} {
		var ended []bool
		for _, p := range PiecesOf(&starling.Deployment{Phase: phase, Attempt: 2}, nil) {
			ended = append(ended, p.Ended)
		}
		if !slices.Equal(ended, want) {
			t.Errorf("%s: the two builds have ended: %v, want %v", phase, ended, want)
		}
	}
}
