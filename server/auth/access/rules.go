package access

import (
	"context"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

func (s *Service) Rules() *starling.RuleSet { return s.replica.View().Rules() }

func (s *Service) ApplyRules(ctx context.Context, actor string, rules []starling.Rule, ifRevision *uint64) error {
	apply := raftfsm.RulesApply{Rules: rules, IfRevision: ifRevision}
	if err := s.replica.CheckTeams(ctx, s.Rules(), apply); err != nil {
		return err
	}
	_, err := s.replica.Propose(ctx, actor, raftfsm.TypeRulesApply, apply)
	return err
}

// EndSessions implements httpapi.Access.
func (s *Service) EndSessions(ctx context.Context, actor string, c starling.SessionChoice) error {
	_, err := s.replica.Propose(ctx, actor, raftfsm.TypeSignOut, c)
	return err
}
