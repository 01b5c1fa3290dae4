package deploy

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/starlingdeploy/starling/internal/buildinputs"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// tagCheckTimeout is short, because a commit that is built must stay deployable without a worker or the git host.
const tagCheckTimeout = 4 * time.Second

// tagsChanged reports whether the build that gave an artifact read tags which have changed since. If that cannot be
// determined, it returns false and a warning.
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
		now, err = s.cfg.CurrentTags(ctx, app, sha)
	}
	if err != nil {
		return false, []string{fmt.Sprintf("reusing the build of commit %.12s without a check for new tags (%v); if it needs one, use --rebuild", sha, err)}
	}
	return now != before, nil
}
