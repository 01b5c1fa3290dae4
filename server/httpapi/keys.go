package httpapi

import (
	"context"
	"net/http"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func (a *api) registerKeys() {
	register(a, route{
		method: http.MethodGet, path: "/v1/operator/gossip/keyring", id: "list-gossip-keys", summary: "Ask the region's servers, caches and workers for the IDs of their gossip keys",
		role:   starling.ACLOperator,
		demand: needsRole(),
	}, func(context.Context, *none) (*answer[*starling.Keyring], error) {
		ring, err := a.Fleet.Keyring()
		return &answer[*starling.Keyring]{a.State.Leader().Index, ring}, err
	})
	register(a, route{
		method: http.MethodPost, path: "/v1/operator/gossip/keyring", id: "change-gossip-keys", summary: "Install, use or remove a gossip key in the whole region",
		role: starling.ACLOperator, place: atLeader, body: starling.KeyringChange{}, keyed: true,
		demand: needsRole(),
	}, func(ctx context.Context, _ *none) (*answer[*starling.Keyring], error) {
		c := callOf(ctx)
		var change starling.KeyringChange
		if err := decode(c.body, &change); err != nil {
			return nil, err
		}
		ring, err := a.Fleet.ChangeKeyring(ctx, c.actor, change)
		return &answer[*starling.Keyring]{a.State.Leader().Index, ring}, err
	})
	register(a, route{
		method: http.MethodPost, path: "/v1/webhooks/{name}/rotate", id: "rotate-webhook", summary: "Rotate a webhook's secret; both secrets are accepted during the overlap",
		role: starling.ACLOperator, place: atLeader, body: starling.SecretRotation{},
		demand: needsRole(),
	}, func(ctx context.Context, in *webhookName) (*secret[*starling.RotatedSecret], error) {
		return rotateSecret(ctx, in.Name, a.Pushes.RotateWebhook)
	})
	register(a, route{
		method: http.MethodPost, path: "/v1/sinks/{name}/rotate", id: "rotate-sink", summary: "Rotate a sink's secret; both secrets sign during the overlap",
		role: starling.ACLOperator, place: atLeader, body: starling.SecretRotation{},
		demand: needsRole(),
	}, func(ctx context.Context, in *sinkName) (*secret[*starling.RotatedSecret], error) {
		return rotateSecret(ctx, in.Name, a.Sinks.RotateSink)
	})
}
