package jobs

import (
	"context"
	"errors"
	"fmt"

	"github.com/starlingdeploy/starling/internal/builds/buildinputs"
	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// CurrentTags has a worker read the tags in a commit's history. It does not wait for a build slot.
func (s *Service) CurrentTags(ctx context.Context, app *starling.App, sha string) (buildinputs.Tags, error) {
	t := s.replica.LeaderTerm()
	if t == nil {
		return buildinputs.Tags{}, fmt.Errorf("%s: %w", s.replica.Name, starling.ErrNotLeader)
	}
	r, err := s.askWorker(ctx, t, app, rpc.Look{SHAs: []string{sha}, Tags: true})
	if err != nil {
		return buildinputs.Tags{}, err
	}
	if r.TagsDigest == "" {
		return buildinputs.Tags{}, errors.New("the worker runs an older version")
	}
	return buildinputs.Tags{All: r.TagsDigest, Versions: r.VersionTagsDigest}, nil
}
