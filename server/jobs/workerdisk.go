package jobs

import (
	"context"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/routing/rpcapi"
)

// serveWorkerDisk records a worker's self-test, and tells it which of its apps were deleted. An unknown app
// counts as deleted, because a worker may have been off for longer than tombstones are kept.
func (s *Service) serveWorkerDisk(_ context.Context, c *rpcapi.Caller, report rpc.WorkerDisk) (rpc.WorkerDiskResponse, error) {
	if n := max(len(report.Apps), len(report.Repositories)); n > rpc.MaxWorkerDiskNames {
		return rpc.WorkerDiskResponse{}, starling.Invalidf("report", "%d names exceed the limit of %d", n, rpc.MaxWorkerDiskNames)
	}
	if report.Full != "" {
		report.SelfTest = rpc.WorkerFault{Fault: starling.FaultDiskFull, Detail: report.Full}
	}
	c.Term.State.Workers.Tested(c.Name, report.SelfTest, c.Term.Now())
	if report.Full == "" || report.Dockerfiles != (rpc.DockerfileSupport{}) { // a worker that cannot start has not checked
		c.Term.State.Workers.SetDockerfileSupport(c.Name, report.Dockerfiles)
	}
	v := s.replica.View()
	res := rpc.WorkerDiskResponse{Recreated: map[string]time.Time{}, Sources: s.appsBySource(v, report.Repositories)}
	for _, name := range report.Apps {
		if app, ok := v.App(name); !ok {
			res.Deleted = append(res.Deleted, name)
		} else if !app.DeletedAt.IsZero() {
			res.Recreated[name] = app.DeletedAt
		}
	}
	return res, nil
}

func (s *Service) serveDockerfiles(_ context.Context, c *rpcapi.Caller, _ struct{}) (rpc.DockerfileCheck, error) {
	return c.Term.State.Workers.CheckDockerfiles(s.replica.View(), s.replica.Region), nil
}

// appsBySource returns the apps homed here that are built from each of the repositories.
func (s *Service) appsBySource(v raftfsm.View, repositories []string) map[string][]string {
	if len(repositories) == 0 {
		return nil
	}
	out := map[string][]string{}
	for _, app := range v.Apps() {
		if app.Home != s.replica.Region || app.Source.Git == "" {
			continue
		}
		url, err := s.cfg.Secrets.SourceURL(app)
		if err != nil {
			s.replica.Logger.Warn("cannot tell a worker which git mirror an app uses", "app", app.Name, "err", err)
		} else if key := rpc.RepositoryKey(url); slices.Contains(repositories, key) {
			out[key] = append(out[key], app.Name)
		}
	}
	return out
}
