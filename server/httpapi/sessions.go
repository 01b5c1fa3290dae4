package httpapi

import (
	"context"
	"fmt"
	"net/http"

	"github.com/starlingdeploy/starling/pkg/starling"
)

const maxProofBytes = 64 << 10

type browserBody struct {
	RedirectURI string `json:"redirect_uri" doc:"URI that the provider redirects the browser to; it must be registered with the provider"`
}

type signOutBody struct {
	Secret string `json:"secret" doc:"The session's renewal token, or its secret if it has no renewal token"`
}

func (a *api) registerSessions() {
	register(a, route{
		method: http.MethodGet, path: "/v1/sign-in", id: "get-sign-in", summary: "Show the identity provider",
		demand: public(),
	}, func(context.Context, *none) (*secret[starling.SignInOffer], error) {
		if a.Sessions == nil {
			return noStoreResponse(starling.SignInOffer{}, nil)
		}
		return noStoreResponse(a.Sessions.Offer(), nil)
	})
	register(a, route{
		method: http.MethodPost, path: "/v1/sign-in/browser", id: "sign-in-by-browser", summary: "Begin a sign-in with a browser",
		body: browserBody{}, maxBytes: maxProofBytes, reads: true,
		demand: public(),
	}, func(ctx context.Context, _ *none) (*secret[*starling.BrowserSignIn], error) {
		var body browserBody
		if err := a.decodeSignIn(ctx, &body); err != nil {
			return nil, err
		}
		return noStoreResponse(a.Sessions.Browser(ctx, body.RedirectURI))
	})
	register(a, route{
		method: http.MethodPost, path: "/v1/sign-in/device", id: "sign-in-by-device", summary: "Begin a sign-in with a device code", reads: true,
		demand: public(),
	}, func(ctx context.Context, _ *none) (*secret[*starling.DeviceSignIn], error) {
		if err := a.decodeSignIn(ctx, nil); err != nil {
			return nil, err
		}
		return noStoreResponse(a.Sessions.Device(ctx))
	})
	register(a, route{
		method: http.MethodPost, path: "/v1/sessions", id: "open-session", summary: "Finish a sign-in, renew a session, or start one for a CI job",
		body: starling.SessionProof{}, maxBytes: maxProofBytes, reads: true,
		demand: public(),
	}, a.openSession)
	register(a, route{
		method: http.MethodPost, path: "/v1/sessions/end", id: "end-session", summary: "Sign out",
		place: atLeader, body: signOutBody{}, maxBytes: maxProofBytes, status: http.StatusNoContent,
		demand: public(),
	}, func(ctx context.Context, _ *none) (*none, error) {
		var body signOutBody
		if err := a.decodeSignIn(ctx, &body); err != nil {
			return nil, err
		}
		return nothing(a.Sessions.Close(ctx, body.Secret, func(t *starling.Token) error {
			attributeToSession(ctx, t)
			return a.Access.EndSessions(ctx, t.Actor(), starling.SessionChoice{ID: t.ID})
		}))
	})
	register(a, route{
		method: http.MethodPost, path: "/v1/acl/sessions/revoke", id: "revoke-sessions", summary: "Revoke a session, or all sessions of a person",
		role: starling.ACLOperator, place: atLeader, body: starling.SessionChoice{}, status: http.StatusNoContent,
		demand: needsRole(),
	}, func(ctx context.Context, _ *none) (*none, error) {
		c := callOf(ctx)
		var choice starling.SessionChoice
		if err := decode(c.body, &choice); err != nil {
			return nil, err
		}
		if err := choice.Check(); err != nil {
			return nil, err
		}
		return nothing(a.Access.EndSessions(ctx, c.actor, choice))
	})
}

func (a *api) openSession(ctx context.Context, _ *none) (*secret[*starling.Session], error) {
	var proof starling.SessionProof
	if err := a.decodeSignIn(ctx, &proof); err != nil {
		return nil, err
	}
	s, err := a.Sessions.Open(ctx, proof)
	if err == nil && !s.Pending && proof.Renewal == "" {
		attributeToSession(ctx, &starling.Token{ID: s.ID, Person: &s.Person})
		a.Logger.Info("signed in", "person", s.Person.Name, "session", s.ID, "from", callOf(ctx).from.Addr)
	}
	return noStoreResponse(s, err)
}

// decodeSignIn decodes the request into body, unless that is nil, and fails if sessions are disabled.
func (a *api) decodeSignIn(ctx context.Context, body any) error {
	if body != nil {
		if err := decode(callOf(ctx).body, body); err != nil {
			return err
		}
	}
	if a.Sessions == nil || !a.ACLEnabled {
		return starling.Advise(fmt.Errorf("%w: this server runs without sessions", starling.ErrConflict), "continue without signing in")
	}
	return nil
}

func noStoreResponse[T any](body T, err error) (*secret[T], error) {
	if err != nil {
		return nil, err
	}
	return &secret[T]{"no-store", body}, nil
}
