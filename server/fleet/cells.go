package fleet

import (
	"context"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

func (s *Service) Cells() []starling.CellStatus {
	out := []starling.CellStatus{}
	t := s.replica.LeaderTerm()
	for _, c := range s.replica.View().Cells() {
		st := starling.CellStatus{Cell: *c, SilentMS: -1}
		if t != nil {
			t.State.Cells.Tell(&st, t.Now())
		}
		out = append(out, st)
	}
	return out
}

func (s *Service) RotateCells(ctx context.Context, actor, cell string, all bool) error {
	_, err := s.replica.Propose(ctx, actor, raftfsm.TypeCellRotate, raftfsm.CellRotate{Cell: cell, All: all})
	return err
}
