package httpapi

import (
	"context"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func (b *backend) Keyring() (*starling.Keyring, error) {
	return &starling.Keyring{Keys: []starling.GossipKey{}, Warnings: []string{}}, nil
}

func (b *backend) ChangeKeyring(context.Context, string, starling.KeyringChange) (*starling.Keyring, error) {
	return b.Keyring()
}

func (b *backend) RotateWebhook(_ context.Context, _, _ string, r starling.SecretRotation) (*starling.RotatedSecret, error) {
	_, err := r.Check()
	return &starling.RotatedSecret{}, err
}

func (b *backend) RotateSink(ctx context.Context, actor, name string, r starling.SecretRotation) (*starling.RotatedSecret, error) {
	return b.RotateWebhook(ctx, actor, name, r)
}
