package sinks

import (
	"context"
	"errors"
	"fmt"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/auth/seal"
	"github.com/starlingdeploy/starling/server/notify"
)

func (s *Service) CreateSink(ctx context.Context, actor string, n starling.NewSink) (*starling.IssuedSink, error) {
	n.SetDefaults()
	if err := errors.Join(n.Check(), s.replica.Poster.CheckURL(n.URL)); err != nil {
		return nil, err
	}
	made := ""
	if n.Kind == starling.SinkWebhook && n.Secret == "" {
		var err error
		if made, err = s.replica.Sealer.NewSigningSecret(); err != nil {
			return nil, err
		}
		n.Secret = made
	}
	target := notify.Target{Kind: n.Kind, URL: n.URL, Template: n.Template, Secret: n.Secret}
	if err := target.Check(); err != nil {
		return nil, err
	}
	sealed, err := s.replica.Sealer.Seal("sink "+n.Name, target)
	if err != nil {
		return nil, err
	}
	k := starling.Sink{Name: n.Name, Kind: n.Kind, To: n.Shown(), Template: n.Template, Apps: n.Apps, Sealed: sealed}
	for _, name := range n.Notices {
		k.Notices = append(k.Notices, starling.Notice(name))
	}
	res, err := s.replica.Propose(ctx, actor, raftfsm.TypeSinkCreate, raftfsm.SinkCreate{Sink: k})
	if err != nil {
		return nil, err
	}
	return &starling.IssuedSink{Sink: *res.Sink, Secret: made}, nil
}

func (s *Service) DeleteSink(ctx context.Context, actor, name string) error {
	_, err := s.replica.Propose(ctx, actor, raftfsm.TypeSinkDelete, raftfsm.SinkDelete{Name: name})
	return err
}

// trialDeployments are looked at for one to try a sink with, the newest.
const trialDeployments = 50

// TrySink implements httpapi.Sinks: it posts one message, once, beside those that the sink is told in order.
func (s *Service) TrySink(ctx context.Context, name string) (*starling.SinkTrial, error) {
	v := s.replica.View()
	k, ok := v.Sink(name)
	if !ok {
		return nil, fmt.Errorf("sink %s: %w", name, starling.ErrNotFound)
	}
	var target notify.Target
	if err := s.replica.Sealer.Open("sink "+k.Name, k.Sealed, &target); err != nil {
		return nil, err
	}
	now := s.replica.Now()
	m, err := notify.Trial(k, s.replica.Region, v.Deployments(starling.DeploymentFilter{Limit: trialDeployments}), now)
	if err != nil {
		return nil, err
	}
	out := &starling.SinkTrial{ID: m.ID, Text: m.Text}
	if err := s.replica.Poster.Post(ctx, &target, m, now); err != nil {
		out.Error = starling.Clip(err.Error(), starling.MaxSinkErrorBytes)
	}
	return out, nil
}

// Sinks implements httpapi.Sinks. At the leader it shows how they stand at this moment.
func (s *Service) Sinks() []starling.SinkStatus {
	v := s.replica.View()
	t := s.leaderTerm()
	out := []starling.SinkStatus{}
	for _, k := range v.Sinks() {
		st := starling.SinkStatus{Sink: *k}
		read := position{k.Progress.Index, k.Progress.N}
		if t != nil {
			read = t.tellers.show(&st)
		}
		var target notify.Target
		if err := s.replica.Sealer.Open("sink "+k.Name, k.Sealed, &target); err != nil {
			st.Unsealed = err.Error()
		}
		events, _ := v.EventsAfter(read.index, read.n, raftfsm.MaxEventsKept)
		for i := range events {
			if s.message(v, k, &events[i]) != nil {
				st.Pending++
			}
		}
		out = append(out, st)
	}
	return out
}

// message is what a sink is to be told of an event, nil if nothing. Events of other homes'
// deployments are told there.
func (s *Service) message(v raftfsm.View, k *starling.Sink, e *starling.Event) *notify.Message {
	if e.Type == starling.EventJobFailed {
		return notify.ForJob(k, e)
	}
	if e.Deployment == "" || e.Region != s.replica.Region || notify.NoticeOf(e) == "" {
		return nil
	}
	d, ok := s.replica.FindDeployment(v, e.Deployment)
	if !ok {
		return nil
	}
	if e.Type == starling.EventDeploymentUnhealthy || e.Type == starling.EventDeploymentReverted {
		return notify.ForHealth(k, e, d)
	}
	return notify.For(k, e, d)
}

// RotateSink implements httpapi.Sinks.
func (s *Service) RotateSink(ctx context.Context, actor, name string, r starling.SecretRotation) (*starling.RotatedSecret, error) {
	k, ok := s.replica.View().Sink(name)
	if !ok {
		return nil, fmt.Errorf("sink %.80q: %w in region %s", name, starling.ErrNotFound, s.replica.Region)
	}
	var target notify.Target
	if err := s.replica.Sealer.Open("sink "+name, k.Sealed, &target); err != nil {
		return nil, err
	}
	out, err := s.turnTarget(&target, r)
	if err != nil {
		return nil, err
	}
	asNew := starling.NewSink{Name: name, Kind: k.Kind, URL: target.URL, Secret: target.Secret}
	if err := asNew.Check(); err != nil {
		return nil, err
	}
	if asNew.Shown() != k.To {
		return nil, starling.WithHint("secret", "for another host, create another sink", "is not a URL on %s", k.To)
	}
	sealed, err := s.replica.Sealer.Seal("sink "+name, target)
	if err != nil {
		return nil, err
	}
	_, err = s.replica.Propose(ctx, actor, raftfsm.TypeSinkRotate, raftfsm.SecretRotate{Name: name, Was: starling.DigestOf(k.Sealed), Sealed: sealed, OldUntil: out.OldUntil})
	return out, err
}

// turnTarget rotates the secret of a sink. Tokens and Slack's URLs are made by the other side, and overlap there.
func (s *Service) turnTarget(t *notify.Target, r starling.SecretRotation) (*starling.RotatedSecret, error) {
	switch {
	case t.Kind == starling.SinkWebhook:
		secrets := seal.SharedSecret{Secret: t.Secret, Old: t.Old}
		out, err := secrets.Rotate(s.replica.Now(), t.OldUntil, r, s.replica.Sealer.NewSigningSecret)
		if err == nil {
			t.Secret, t.Old, t.OldUntil = secrets.Secret, secrets.Old, out.OldUntil
		}
		return out, err
	case r.Overlap != "" || r.Finish:
		return nil, starling.WithHint("overlap", "omit it, and revoke the old secret at the provider afterwards", "a %s sink has one secret at a time", t.Kind)
	case r.Secret == "":
		return nil, starling.WithHint("secret", "the CLI reads it from STARLING_SECRET", "is missing: it is issued by %s", t.Kind)
	case t.Kind == starling.SinkSlack:
		t.URL = r.Secret
	default:
		t.Secret = r.Secret
	}
	return &starling.RotatedSecret{}, nil
}
