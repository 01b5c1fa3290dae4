package deploy

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/starlingdeploy/starling/internal/buildinputs"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// tagCheckTimeout bounds the delay of a submission.
const tagCheckTimeout = 4 * time.Second

// tagsChanged reports whether the build that gave an artifact read tags which have changed since. Without a worker
// or the git host it returns false and a warning, so that a commit that is built stays deployable.
func (s *Service) tagsChanged(ctx context.Context, app *starling.App, sha string, built starling.Digest) (changed bool, warnings []string) {
	if s.cfg.VerifyAttestation == nil {
		return false, nil
	}
	ctx, cancel := context.WithTimeoutCause(ctx, tagCheckTimeout, fmt.Errorf("no answer within %s", tagCheckTimeout))
	defer cancel()
	statements, err := s.cfg.Artifacts.Attestations(ctx, built)
	if errors.Is(err, starling.ErrNotFound) { // checkFiles handles a lost artifact
		return false, nil
	}
	before := buildinputs.TagsOf(buildinputs.Statement(statements, app.Name, sha))
	now := before
	if before.WereRead() {
		if now, err = s.cfg.CurrentTags(ctx, app, sha); err != nil && ctx.Err() != nil {
			return true, nil // the worker is only slow: its job compares the tags, and may still reuse the build
		}
	}
	if err != nil {
		return false, []string{fmt.Sprintf("reusing the build of commit %.12s without a check for new tags (%v); if it needs one, use --rebuild", sha, err)}
	}
	return now != before, nil
}
