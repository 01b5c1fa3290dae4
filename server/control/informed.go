package control

import (
	"fmt"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// regionsSpeakWithin is how long a new leader's answers wait for the other regions.
const regionsSpeakWithin = 3 * time.Second

// Informed reports whether the cells and the given regions have reported to this leader, or have had the time to.
// Before that, what is missing from its memory says nothing about them.
func (r *LeaderState) Informed(regions []string, now time.Time) bool {
	unheard := func(region string) bool { st, _ := r.Dirs.Status(region, now); return !st.Seen }
	return r.Cells.Known(now) && (now.Sub(r.Since) >= regionsSpeakWithin || !slices.ContainsFunc(regions, unheard))
}

// ErrUninformed is the answer to a question about machines whose cells have not reported to this leader.
func (r *LeaderState) ErrUninformed() error {
	return fmt.Errorf("the leader of region %s has not heard from all its machines yet: %w", r.Conf.Region, starling.ErrUnavailable)
}
