package deploy_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/internal/servertest"
)

func TestPlansReadALargeManifestAtMostOnce(t *testing.T) {
	b := servertest.OneRegion(t, 1)
	manifest := func(chunks ...string) []byte {
		m := starling.Manifest{Version: starling.ManifestVersion, Files: make([]starling.File, 2000)}
		for i := range m.Files {
			m.Files[i] = starling.File{Path: fmt.Sprintf("%04d", i), Kind: starling.KindFile}
		}
		for _, data := range chunks {
			d := starling.DigestOf([]byte(data))
			if err := b.Server.Artifacts.PutChunk(t.Context(), d, []byte(data)); err != nil {
				t.Fatal(err)
			}
			m.Chunks = append(m.Chunks, starling.Chunk{Digest: d, Size: len(data)})
			m.Files[0].Size += int64(len(data))
		}
		text, err := m.Encode()
		if err != nil {
			t.Fatal(err)
		}
		return text
	}
	build := func(chunks ...string) starling.Digest {
		d := b.Blobs.Built(string(manifest(chunks...)))
		b.Must(raftfsm.TypeArtifactRegister, raftfsm.ArtifactRegister{Artifact: starling.Artifact{Digest: d, Bytes: 1000, Files: 2000, Chunks: len(chunks)}})
		return d
	}
	wantNew := func(what string, artifact starling.Digest, bytes int64) {
		t.Helper()
		p, err := b.Server.Deploy.Plan(t.Context(), starling.PlanRequest{App: "web", Artifact: artifact})
		if err != nil {
			t.Fatal(err)
		}
		if p.Bytes.Estimated || p.Bytes.New != bytes {
			t.Errorf("%s: %+v, want %d new bytes", what, p.Bytes, bytes)
		}
	}
	term := b.Elect()
	b.App("web", nil)
	running := build("same", "old")
	b.Submit("d1", "web", running)
	b.Look(term)
	b.Place(term, running)
	b.Run(term, 10*time.Second, 100*time.Millisecond, func() bool {
		b.Report(term, "web", starling.MachineHealthy, "m0")
		return b.Deployment("d1").Phase.Terminal()
	})
	servertest.WantPhase(t, b.Deployment("d1"), starling.PhaseSucceeded)

	built := build("same", "built", "built")
	wantNew("a build", built, 5)
	pushed, err := b.Server.Artifacts.RegisterArtifact(t.Context(), "ann", "", "web", manifest("same", "pushed"))
	if err != nil {
		t.Fatal(err)
	}
	b.Blobs.Mu.Lock()
	b.Blobs.Away = starling.ErrUnavailable // any further read fails
	b.Blobs.Mu.Unlock()
	wantNew("the same build", built, 5)
	wantNew("a push", pushed.Digest, 6)
}
