package raftfsm

import (
	"fmt"
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestEveryEndOfABuildRecordsItsLogTimes(t *testing.T) {
	for name, c := range map[string]struct {
		bytes int64
		phase starling.Phase
	}{"success": {10, "replicating"}, "over the quota": {11, "failed"}, "failure": {0, "failed"}} {
		d := withWeb(t)
		d.do(TypeQuotaSet, QuotaSet{App: "web", Quota: starling.Quota{ArtifactBytes: 10}})
		d.do(TypeSubmit, Submit{ID: "d1", App: "web", SHA: commitNumber(1)})
		d.do(TypeJobLease, JobLease{Worker: "w/0"})
		lease := d.do(TypeJobLease, JobLease{Worker: "w/0"}).Deployment.Lease // the second attempt
		if c.bytes == 0 {
			d.do(TypeJobFail, JobFail{ID: "d1", Lease: lease, Reason: "exit 1", LogTimes: "0:1"})
		} else {
			d.do(TypeJobComplete, JobComplete{ID: "d1", Lease: lease, Artifact: starling.Artifact{Digest: digestOf("a"), Bytes: c.bytes}, LogTimes: "0:1"})
		}
		wantEqual(t, name, d.job("d1").Phase, c.phase)
		wantEqual(t, name, d.job("d1").LogTimes, map[string]string{"build.2": "0:1"})
	}
}

func TestLogTimesOfASectionAreRecordedOnce(t *testing.T) {
	w, _ := rollingBack(t, 0, starling.Hooks{Deployment: &starling.OnceHooks{Pre: []string{"migrate"}}})
	const hook = "pre.deployment"
	lease := w.do(TypeHookLease, HookLease{ID: "back", Hook: hook, Worker: "w1", Region: "east"}).Deployment.Hook(hook).Lease
	ended := w.do(TypeHookEnd, HookEnd{ID: "back", Hook: hook, Lease: lease, LogTimes: "0:1"}).Deployment
	for section, times := range map[string]string{hook: "0:2", "build.1": "0:3", "build.2": ""} {
		w.do(TypeLogStored, LogStored{ID: "back", Section: starling.LogSection{Name: section, Log: digestOf(section), Bytes: 1}, LogTimes: times})
	}
	wantEqual(t, "times", w.job("back").LogTimes, map[string]string{hook: "0:1", "build.1": "0:3"})
	wantEqual(t, "times in an earlier record", ended.LogTimes, map[string]string{hook: "0:1"})
}

func TestLogTimesOfAtMost64SectionsAreRecorded(t *testing.T) {
	var d starling.Deployment
	for i := range 65 {
		recordLogTimes(&d, fmt.Sprint("build.", i), "0:1")
	}
	wantEqual(t, "sections", len(d.LogTimes), 64)
}
