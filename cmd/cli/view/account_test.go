package view

import (
	"fmt"
	"strings"
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestAccountShowsBytesTimeAndSources(t *testing.T) {
	a := &starling.Account{
		Node: "m1", Region: "eu", Rack: "r1", Artifact: digestA, TookMS: 4000, HeldBytes: 7, BestBytesPerSecond: 1_500_000,
		Bytes: starling.Bytes{Artifact: 107, CacheOut: 10, PeerRack: 15, PeerZone: 20, PeerRegion: 25, Local: 30},
		Time:  []starling.BoundTime{{Bound: starling.BoundDisk, MS: 1000}, {Bound: starling.BoundCPU}, {Bound: starling.BoundWaiting, Chunks: 1}},
		Sources: []starling.SourceAccount{
			{Kind: starling.SourceZone, Bytes: 1e6},
			{Name: "m2", Kind: starling.SourceRegion, Bytes: 3e6, Chunks: 1, ActiveMS: 1000, WaitMS: 90, Failures: map[string]int{"busy": 2}},
		},
		Trace: starling.ChunkTrace{Chunk: []int32{5, 4}, Source: []int32{1, 0}, TookMS: []int32{7, 8}, Bound: []int32{0, 1}},
	}
	wantRows(t, piped.Account(a), "m1 in eu (zone -, rack r1): aa0000000000 of 107 B in 4s, still in progress", "",
		"FROM|BYTES|SHARE", "caches|10 B|10.0 %", "same rack|15 B|15.0 %", "same zone|20 B|20.0 %", "same region|25 B|25.0 %", "own disk|30 B|30.0 %", "held before|7 B|", "",
		"BOUND BY|TIME|SHARE|CHUNKS", "its disk|1s|25.0 %|0", "waiting for peers to have the chunks|0s|0.0 %|1",
		"best rate since this machine started: 1.5 MB/s; no download cap", "",
		"SOURCE|WHERE|BYTES|SHARE|RATE|WAIT|FAILED|DISTRUSTED", "m2|same region|3.0 MB|75.0 %|3.0 MB/s|30ms|2 busy|", "(others)|same zone|1.0 MB|25.0 %|0.0 MB/s|-|-|")
	const chunks = "CHUNK|SOURCE|WHERE|TOOK|BOUND BY\n5|m2|same region|7ms|its disk\n4|-|same zone|8ms|CPU"
	wantRows(t, piped.Chunks(a), chunks)
	a.EndedAt, a.Trace.Omitted = noon, 1
	wantText(t, firstLine(piped.Account(a)), "m1 in eu (zone -, rack r1): aa0000000000 of 107 B in 4s, done 2100-01-02 12:00:00")
	wantRows(t, piped.Chunks(a), chunks, "and 1 more, included only in the totals")
}

func TestAccountShowsTwelveSourcesWithTheDistrustedFirst(t *testing.T) {
	a := &starling.Account{}
	for i := range 13 {
		a.Sources = append(a.Sources, starling.SourceAccount{Name: fmt.Sprint("m", i), Bytes: int64(i)})
	}
	a.Sources[0].Distrusted, a.Sources[5].Distrusted = "lied", "lied"
	var names []string
	text := piped.sourceTable(a)
	for line := range strings.Lines(text) {
		names = append(names, strings.Fields(line)[0])
	}
	wantText(t, strings.Join(names, " "), "SOURCE m5 m0 m12 m11 m10 m9 m8 m7 m6 m4 m3 m2 and")
	wantParts(t, text, "\nand 1 more: --json shows all\n")
}
