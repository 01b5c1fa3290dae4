package worker

import (
	"strings"
	"testing"
)

func TestBuildWarnsOfUnusableOutput(t *testing.T) {
	for script, want := range map[string]string{
		"mkdir -p out/assets": "warning: the arm64 release is empty",
		`mkdir out && printf '\177ELF............\3\0\76\0' >out/a.node`: `warning: the arm64 release contains amd64 code: "a.node"`,
	} {
		repo := newRepo(t)
		job := jobFor(repo.dir, repo.commit("f", "x"), script)
		job.App.Deploy.Architectures = []string{"arm64"}
		r := build(t, SandboxAuto, job)
		r.mustComplete(t)
		if log := r.leader.logText(); !strings.Contains(log, want) {
			t.Errorf("the log lacks %q:\n%s", want, log)
		}
	}
}

func TestSmallOutputHasSmallChunks(t *testing.T) {
	needBwrap(t)
	src := newRepo(t)
	job := jobFor(src.dir, src.commit("a", ""), `mkdir out; head -c 5M /dev/zero >out/x`)
	r := newRig(t, SandboxRequire)
	r.rebuild(t, job, " 20 chunks")
}
