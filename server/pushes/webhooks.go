package pushes

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
	"github.com/starlingdeploy/starling/server/auth/seal"
	"github.com/starlingdeploy/starling/server/routing/route"
	"github.com/starlingdeploy/starling/server/routing/rpcapi"
	"github.com/starlingdeploy/starling/webhook"
)

func (s *Service) CreateWebhook(ctx context.Context, actor string, n starling.NewWebhook) (*starling.IssuedWebhook, error) {
	if err := n.Check(); err != nil {
		return nil, err
	}
	secret := n.Secret
	if secret == "" {
		text, err := s.newHookSecret(n.Kind)
		if err != nil {
			return nil, err
		}
		secret = text
	}
	sealed, err := s.replica.Sealer.Seal("webhook "+n.Name, seal.SharedSecret{Secret: secret})
	if err != nil {
		return nil, err
	}
	res, err := s.replica.Propose(ctx, actor, raftfsm.TypeWebhookCreate, raftfsm.WebhookCreate{
		Webhook: starling.Webhook{Name: n.Name, Kind: n.Kind, Apps: n.Apps, Sealed: sealed},
	})
	if err != nil {
		return nil, err
	}
	return &starling.IssuedWebhook{Webhook: *res.Webhook, Path: "/v1/hooks/" + n.Name, Secret: secret}, nil
}

// newHookSecret makes a secret in the form that a kind's senders take. For GitLab, that of Standard Webhooks would
// be a signing token, which only GitLab makes.
func (s *Service) newHookSecret(kind starling.WebhookKind) (string, error) {
	if kind == starling.WebhookGeneric {
		return s.replica.Sealer.NewSigningSecret()
	}
	return s.replica.Random(seal.SecretBytes)
}

func (s *Service) DeleteWebhook(ctx context.Context, actor, name string) error {
	_, err := s.replica.Propose(ctx, actor, raftfsm.TypeWebhookDelete, raftfsm.WebhookDelete{Name: name})
	if err == nil {
		s.withProblems(func(p *problems, _ time.Time) { delete(p.unmatched, name) })
	}
	return err
}

// ReceivePush implements httpapi.Pushes. A push that comes again, from whomever, finds the
// deployments that it has made.
func (s *Service) ReceivePush(ctx context.Context, name string, h http.Header, body []byte) (*starling.PushOutcome, error) {
	v := s.replica.View()
	hook, ok := v.Webhook(name)
	if !ok {
		return nil, fmt.Errorf("webhook %.80q: %w in region %s", name, starling.ErrNotFound, s.replica.Region)
	}
	var id string
	err := s.verifyWithSecrets(hook, func(secret string) (err error) {
		id, err = webhook.Verify(hook.Kind, secret, h, body, s.replica.Now())
		return err
	})
	if err != nil {
		return nil, err
	}
	push, ignored, err := webhook.ParsePush(hook.Kind, h, body)
	if err != nil {
		return nil, err
	}
	if ignored != "" {
		return &starling.PushOutcome{Ignored: ignored}, nil
	}
	apps, why := s.pushedTo(v, hook, push)
	s.recordMatch(hook.Name, push, len(apps) > 0)
	if len(apps) == 0 {
		return &starling.PushOutcome{Ignored: why}, nil
	}
	answers, errs := s.pushToAll(ctx, apps, rpc.PushRequest{
		SHA: push.SHA, Webhook: hook.Name, IdempotencyKey: "push-" + hook.Name + "-" + id[:48], Before: push.Before,
		Pusher: starling.Clip(push.By, starling.MaxOriginBytes), PusherEmail: starling.Clip(push.ByEmail, starling.MaxOriginBytes),
	})
	s.recordResults(ctx, hook.Name, push.SHA, apps, errs)
	if err := pushFailure(apps, errs); err != nil {
		s.replica.Logger.Warn("a push has not deployed all its apps", "webhook", hook.Name, "sha", push.SHA, "err", err) // the sender may have gone
		// GitLab disables a webhook after four failed deliveries, which would stop the pushes of all its apps.
		if hook.Kind != starling.WebhookGitLab || !s.onlyAppsFailed(apps, errs) {
			return nil, err
		}
	}
	return outcomeOf(apps, answers, errs), nil
}

func outcomeOf(apps []*starling.App, answers []rpc.PushAnswer, errs []error) *starling.PushOutcome {
	out := &starling.PushOutcome{Failed: map[string]string{}}
	for i, d := range answers {
		switch {
		case errs[i] != nil:
			out.Failed[apps[i].Name] = starling.Clip(errs[i].Error(), maxReasonBytes)
			out.Ignored = "the push could not be submitted for app " + apps[i].Name
		case d.Ignored != "":
			out.Ignored = d.Ignored
		default:
			out.Deployments = append(out.Deployments, d.PushDeployment)
		}
	}
	if len(out.Deployments) > 0 {
		out.Ignored = ""
	}
	return out
}

func (s *Service) PlausiblePush(name string, h http.Header) error {
	hook, ok := s.replica.View().Webhook(name)
	if !ok {
		return nil // made a moment ago, it may not be known here yet: ReceivePush says so if there is none
	}
	return s.verifyWithSecrets(hook, func(secret string) error { return webhook.Plausible(hook.Kind, secret, h, s.replica.Now()) })
}

// pushTo submits a verified push at the home of an app.
func (s *Service) pushTo(ctx context.Context, app *starling.App, req rpc.PushRequest) (rpc.PushAnswer, error) {
	if app.Home == s.replica.Region {
		return s.deployPush(ctx, pushActor+req.Webhook, req)
	}
	return route.Call(ctx, s.replica.Router, app.Home, rpc.RoutePush, req)
}

// servePush deploys an app that is homed here, after a push that another region's webhook has verified.
func (s *Service) servePush(ctx context.Context, c *rpcapi.Caller, req rpc.PushRequest) (rpc.PushAnswer, error) {
	if err := starling.CheckName("webhook", req.Webhook); err != nil {
		return rpc.PushAnswer{}, err
	}
	if err := starling.CheckSHA(req.SHA); err != nil {
		return rpc.PushAnswer{}, err
	}
	return s.deployPush(ctx, pushActor+c.Region+"/"+req.Webhook, req)
}

// pushedTo returns the apps that a push deploys, or why there is none.
func (s *Service) pushedTo(v raftfsm.View, hook *starling.Webhook, push *webhook.Push) ([]*starling.App, string) {
	var apps []*starling.App
	why := fmt.Sprintf("no app of region %s has this repository as its source.git and %.200q as its source.branch", s.replica.Region, push.Branch)
	for _, app := range v.Apps() {
		switch {
		case !push.Concerns(app):
		case len(hook.Apps) > 0 && !slices.Contains(hook.Apps, app.Name):
			why = fmt.Sprintf("webhook %s may not deploy app %s", hook.Name, app.Name)
		case len(hook.Apps) > 0 && !hook.BoundTo(app):
			why = fmt.Sprintf("webhook %s was created for a deleted app named %s: delete the webhook and create it again", hook.Name, app.Name)
		case app.Build == nil:
			why = fmt.Sprintf("app %s has no build block: it only accepts prebuilt artifacts", app.Name)
		default:
			apps = append(apps, app)
		}
	}
	return apps, why
}
