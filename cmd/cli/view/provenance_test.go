package view

import (
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestProvenanceOfADockerfile(t *testing.T) {
	got := Style{}.Provenance(&starling.Provenance{
		Dockerfile: "ci/Dockerfile", Artifact: &starling.Artifact{Built: &starling.Built{}},
		Attestation: &starling.Attestation{}, BaseImages: []string{"node@sha256:1", "nginx@sha256:2"}, Engine: "BuildKit 0.26",
	})
	if !strings.Contains(got, "ci/Dockerfile") || !strings.Contains(got, "BuildKit 0.26") || strings.Count(got, "base image") != 2 || strings.Contains(got, "command") {
		t.Error(got)
	}
}

func TestProvenanceSaysWhoBuiltOrPushedAndWhoSigned(t *testing.T) {
	const head = "WHAT|VALUE\ndeployment|d-2 of web"
	p := &starling.Provenance{Deployment: "d-2", App: "web", Problem: "unsigned"}
	wantRows(t, piped.Provenance(p), head, "commit|-", "problem|unsigned")
	p.SHA, p.Problem, p.Artifact = shaA, "", &starling.Artifact{Digest: digestA, Actor: "ann", BuildKey: "k1", Sandboxed: true}
	artifact := "commit|" + shaA + "\nartifact|" + digestA.String() + "\nbuild key|k1\nsandboxed|true"
	wantRows(t, piped.Provenance(p), head, artifact, "pushed by|ann")
	p.Artifact.Sandboxed, artifact = false, strings.Replace(artifact, "true", "false", 1)
	p.Artifact.Built = &starling.Built{Deployment: "d-1", Worker: "w1", StartedAt: noon, EndedAt: noon.Add(time.Second)}
	p.Command, p.BaseImages = []string{"make", "all"}, []string{"debian"}
	p.Signature = &starling.Signature{By: "s1", Key: "k2", At: noon.Add(time.Minute), Roles: []starling.Role{"server"}}
	wantRows(t, piped.Provenance(p), head, artifact, "built for|d-1", "by worker|w1", "began|2100-01-02 12:00:00", "ended|2100-01-02 12:00:01", "command|[make all]",
		"base image|debian", "signed by|s1 [server]", "key|k2", "signed at|2100-01-02 12:01:00")
}
