package httpapi

import (
	"context"

	"github.com/starlingdeploy/starling/pkg/starling"
)

type secretRotator func(ctx context.Context, actor, name string, r starling.SecretRotation) (*starling.RotatedSecret, error)

func rotateSecret(ctx context.Context, name string, rotate secretRotator) (*secret[*starling.RotatedSecret], error) {
	c := callOf(ctx)
	var r starling.SecretRotation
	if err := decode(c.body, &r); err != nil {
		return nil, err
	}
	out, err := rotate(ctx, c.actor, name, r)
	return &secret[*starling.RotatedSecret]{"no-store", out}, err
}
