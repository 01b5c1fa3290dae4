package jobs_test

import (
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/jobs"
)

func TestJobOmitsWhatOlderWorkersRefuse(t *testing.T) {
	var d starling.Deployment
	d.Spec.Deploy.Strategy.MaxFailed = starling.MaxFailedAuto
	job := jobs.JobOf(raftfsm.New("us").View(), &d)
	if got, kept := job.App.Deploy.Strategy.MaxFailed, d.Spec.Deploy.Strategy.MaxFailed; got != "0%" || kept != starling.MaxFailedAuto {
		t.Errorf("max_failed is %q in the job, and %q in the deployment", got, kept)
	}
}
