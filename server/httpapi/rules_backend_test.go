package httpapi

import (
	"context"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

func (b *backend) View() raftfsm.View { return b.fsm.View() }

func (b *backend) Rules() *starling.RuleSet { return b.fsm.View().Rules() }

func (b *backend) ApplyRules(_ context.Context, actor string, rules []starling.Rule, ifRevision *uint64) error {
	_, err := b.propose(actor, raftfsm.TypeRulesApply, raftfsm.RulesApply{Rules: rules, IfRevision: ifRevision})
	return err
}

func (b *backend) Emergency(_ context.Context, actor, id string, _ starling.Digest, reason string) (*starling.Deployment, error) {
	r, err := b.propose(actor, raftfsm.TypeApprove, raftfsm.Approve{ID: id, Emergency: reason})
	return r.Deployment, err
}

func (b *backend) StoredSource(_, url string) string { return url }
