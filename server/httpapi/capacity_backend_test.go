package httpapi

import (
	"context"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

func (b *backend) StaleHealth(context.Context) (starling.RaftHealth, error) { return b.Health() }

func (b *backend) ResetToken(context.Context, string) (*starling.IssuedToken, error) {
	return nil, starling.ErrUnavailable
}

func (b *backend) DeleteArtifact(_ context.Context, actor string, d starling.Digest, force bool) error {
	_, err := b.propose(actor, raftfsm.TypeArtifactDelete, raftfsm.ArtifactDelete{Artifact: d, Force: force})
	return err
}

func (b *backend) Retention(app string, _ *starling.Quota) (*starling.Retention, error) {
	return &starling.Retention{App: app}, nil
}

func (b *backend) SetQuota(_ context.Context, actor, app string, q starling.Quota) error {
	_, err := b.propose(actor, raftfsm.TypeQuotaSet, raftfsm.QuotaSet{App: app, Quota: q})
	return err
}

func (b *backend) MoveApp(_ context.Context, actor, app, to string) error {
	_, err := b.propose(actor, raftfsm.TypeAppLeave, raftfsm.AppLeave{App: app, To: to})
	return err
}
