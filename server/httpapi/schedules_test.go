package httpapi

import (
	"context"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func (b *backend) Jobs(string) ([]starling.JobStatus, error) { return []starling.JobStatus{}, nil }

func (b *backend) JobRuns(string, string) ([]*starling.JobRun, error) {
	return []*starling.JobRun{}, nil
}

func (b *backend) JobOutput(context.Context, string, string, string) (*starling.JobOutput, error) {
	return &starling.JobOutput{}, nil
}

func (b *backend) StartJob(context.Context, string, string, string) (*starling.JobRun, error) {
	return nil, starling.ErrConflict
}
