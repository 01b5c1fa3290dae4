package server

import (
	"context"
	"errors"
	"fmt"

	"github.com/starlingdeploy/starling/internal/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/raftnode"
)

func (s *Server) Rules() *starling.RuleSet { return s.cfg.FSM.View().Rules() }

func (s *Server) ApplyRules(ctx context.Context, actor string, rules []starling.Rule, ifRevision *uint64) error {
	apply := raftfsm.RulesApply{Rules: rules, IfRevision: ifRevision}
	if err := s.checkTeams(ctx, s.Rules(), apply); err != nil {
		return err
	}
	_, err := s.propose(ctx, actor, raftfsm.TypeRulesApply, apply)
	return err
}

// adoptRules takes the rules that another region offers, if they are later than this one's.
func (t *term) adoptRules(ctx context.Context, region string, client *rpc.Client, offer *starling.RulesOffer) error {
	if offer == nil || !offer.After(t.s.Rules().RulesStamp) {
		return nil
	}
	if offer.Set == nil {
		batch, err := client.Mirror(ctx, offer.Index-1, 0, t.state.Election.Echo(t.s.cfg.FSM.View(), region))
		if err != nil {
			return fmt.Errorf("fetch the rules of %s: %w", region, err)
		}
		if offer = batch.Mirror.Rules; offer == nil || offer.Set == nil {
			return nil // replaced meanwhile: the next batch offers those
		}
	}
	_, err := t.s.propose(ctx, t.actor(), raftfsm.TypeRulesAdopt, offer.Set)
	if errors.Is(err, raftnode.ErrServerTooOld) {
		return nil // they are offered until it is upgraded, and nobody has rights by rules here until then
	}
	return err
}
