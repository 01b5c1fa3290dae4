package deploy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/starlingdeploy/starling/internal/builds/buildinputs"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// tagCheckTimeout bounds the delay of a submission.
const tagCheckTimeout = 4 * time.Second

// tagsChanged reports whether the build that gave an artifact read tags which require another build now.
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
	if err != nil {
		return false, uncheckedTags(sha, err)
	}
	return s.compareTags(ctx, app, sha, buildinputs.TagsOf(buildinputs.Statement(statements, app.Name, sha)))
}

// compareTags returns false and a warning without a worker or the git host, so that a commit that is built stays deployable.
func (s *Service) compareTags(ctx context.Context, app *starling.App, sha string, before buildinputs.Tags) (changed bool, warnings []string) {
	if !before.WereRead() {
		return false, nil
	}
	switch now, err := s.cfg.CurrentTags(ctx, app, sha); {
	case err != nil && ctx.Err() != nil:
		return true, nil // the worker is only slow: its job compares the tags, and may still reuse the build
	case err != nil:
		return false, uncheckedTags(sha, cmp.Or(context.Cause(ctx), err))
	default:
		return before != now, nil
	}
}

func uncheckedTags(sha string, why error) []string {
	return []string{fmt.Sprintf("reusing the build of commit %.12s without a check for new tags (%v); if it needs one, use --rebuild", sha, why)}
}
