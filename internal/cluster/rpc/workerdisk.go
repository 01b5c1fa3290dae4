package rpc

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// Bounds of workers' disk reports.
const (
	WorkerDiskEvery    = 5 * time.Second
	MaxWorkerDiskNames = 1024 // in each list of one report
)

// WorkerDisk is a worker's report on its data directory. Workers send it even while they ask for no jobs.
type WorkerDisk struct {
	Full         string   `json:"full,omitempty"`         // how much space is missing; empty: there is enough
	Apps         []string `json:"apps,omitempty"`         // for which the worker keeps files
	Repositories []string `json:"repositories,omitempty"` // whose apps the worker wants to know, see RepositoryKey

	SelfTest    WorkerFault       `json:"self_test,omitzero"`
	Dockerfiles DockerfileSupport `json:"dockerfiles,omitzero"`
}

// DockerfileSupport says whether a worker can build Dockerfiles.
type DockerfileSupport struct {
	Able     bool   `json:"able,omitempty"`
	Problem  string `json:"problem,omitempty"`  // what to install
	BuildKit bool   `json:"buildkit,omitempty"` // its engine is not buildah
}

// DockerfileSupportOf returns the report of a worker with the given problem, which is empty if it has none.
func DockerfileSupportOf(problem string) DockerfileSupport {
	return DockerfileSupport{Able: problem == "", Problem: problem}
}

// DockerfileCheck is the response of RouteDockerfiles.
type DockerfileCheck struct {
	App     string `json:"app,omitempty"` // the first that cannot be built; empty if there is none
	Problem string `json:"problem,omitempty"`
}

// WorkerFault is the result of a worker's self-test. The zero value means that it passed.
type WorkerFault struct {
	Fault  starling.NodeFault `json:"fault,omitempty"`
	Detail string             `json:"detail,omitempty"`
	// BuildsOnly says that the worker can still run hooks and lookups.
	BuildsOnly bool `json:"builds_only,omitempty"`
}

// WorkerDiskResponse tells a worker which of its files are still needed.
type WorkerDiskResponse struct {
	Deleted   []string             `json:"deleted,omitempty"`   // reported apps that do not exist
	Recreated map[string]time.Time `json:"recreated,omitempty"` // when an earlier app of a reported name was deleted
	Sources   map[string][]string  `json:"sources,omitempty"`   // by reported repository, the apps whose source it is
}

// RepositoryKey identifies a repository's URL without revealing its credentials.
func RepositoryKey(url string) string {
	sum := sha256.Sum256([]byte(url))
	return hex.EncodeToString(sum[:16])
}

// ReportWorkerDisk sends a report to the leader.
func (c *Client) ReportWorkerDisk(ctx context.Context, report WorkerDisk) (WorkerDiskResponse, error) {
	return RouteWorkerDisk.Call(ctx, c, report)
}
