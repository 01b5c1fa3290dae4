package fleet

import (
	"context"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

const MaxExpiriesOfKind = maxExpiriesOfKind
const MaxCellsAsked = maxCellsAsked

// DrainingInFirstFeed reads the feed's content as a server does that has just seen an empty state.
func DrainingInFirstFeed(v raftfsm.View, now time.Time) []*starling.Machine {
	content, _ := readFeedContent(v, &feedContent{lookedAt: now}, now)
	return content.draining
}

func (s *Service) CellMember(ctx context.Context, name string) (rpc.CellMember, error) {
	return s.cellMember(ctx, name, rpc.WithReports)
}

func (s *Service) SignReceipt(m *starling.Machine) (*rpc.SignedText, error) { return s.signReceipt(m) }

var HideFormerText = hideFormerText
