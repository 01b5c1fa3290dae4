package httpapi

import (
	"context"
	"net/http"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// sinkDoc is a sink and how far it has been told, without what is secret.
type sinkDoc struct {
	Name        string            `json:"name"`
	Kind        starling.SinkKind `json:"kind"`
	To          string            `json:"to" doc:"The sink's URL, with secret parts removed"`
	Template    string            `json:"template,omitempty"`
	Notices     []starling.Notice `json:"notices"`
	Apps        []string          `json:"apps"`
	CreatedAt   time.Time         `json:"created_at"`
	Actor       string            `json:"actor,omitempty"`
	Delivered   uint64            `json:"delivered"`
	Dropped     uint64            `json:"dropped" doc:"Number of events for which delivery was abandoned"`
	Pending     int               `json:"pending" doc:"Number of events awaiting delivery"`
	LastSuccess time.Time         `json:"last_success,omitzero"`
	LastError   string            `json:"last_error,omitempty"`
	LastErrorAt time.Time         `json:"last_error_at,omitzero"`
	Waiting     string            `json:"waiting,omitempty" doc:"ID of the event being retried"`
	Attempt     int               `json:"attempt,omitempty" doc:"Number of failed attempts to deliver the event being retried"`
	NextTry     time.Time         `json:"next_try,omitzero"`
	Unsealed    string            `json:"unsealed,omitempty" doc:"Why the sink's secret cannot be read"`
	OldUntil    time.Time         `json:"old_until,omitzero" doc:"When the secret replaced by the last rotation expires"`
}

// issuedSinkDoc shows a sink's secret, this once.
type issuedSinkDoc struct {
	sinkDoc
	Secret string `json:"secret,omitempty" doc:"Secret that signs the sink's messages; empty if the caller supplied it"`
}

func documentSink(s *starling.SinkStatus) sinkDoc {
	p := s.Progress
	return sinkDoc{
		s.Name, s.Kind, s.To, s.Template, list(s.Notices), list(s.Apps), s.CreatedAt, s.Actor,
		p.Delivered, p.Dropped, s.Pending, p.LastSuccess, p.LastError, p.LastErrorAt, s.Waiting, s.Attempt, s.NextTry, s.Unsealed, s.OldUntil,
	}
}

type sinkName struct {
	Name string `path:"name" doc:"Name of the sink, as shown by starling notify list"`
}

func (a *api) registerSinks() {
	register(a, route{
		method: http.MethodGet, path: "/v1/sinks", id: "list-sinks", summary: "List this region's notification sinks and their delivery status",
		role: starling.ACLOperator, place: atLeader,
		demand: needsRole(),
	}, func(ctx context.Context, in *listRead) (*answer[[]sinkDoc], error) {
		index, err := a.block(ctx, in.Blocking)
		if err != nil {
			return nil, err
		}
		docs := []sinkDoc{}
		sinks := a.Sinks.Sinks()
		for i := range sinks {
			docs = append(docs, documentSink(&sinks[i]))
		}
		return &answer[[]sinkDoc]{index, docs}, nil
	})
	register(a, route{
		method: http.MethodPost, path: "/v1/sinks", id: "create-sink", summary: "Send this region's deployment events to a webhook, Slack, GitHub or GitLab",
		role: starling.ACLOperator, place: atLeader, body: starling.NewSink{}, status: http.StatusCreated,
		demand: needsRole(),
	}, func(ctx context.Context, _ *none) (*secret[issuedSinkDoc], error) {
		c := callOf(ctx)
		var n starling.NewSink
		if err := decode(c.body, &n); err != nil {
			return nil, err
		}
		n.SetDefaults()
		if err := n.Check(); err != nil {
			return nil, err
		}
		k, err := a.Sinks.CreateSink(ctx, c.actor, n)
		if err != nil {
			return nil, err
		}
		return &secret[issuedSinkDoc]{"no-store", issuedSinkDoc{documentSink(&starling.SinkStatus{Sink: k.Sink}), k.Secret}}, nil
	})
	register(a, route{
		method: http.MethodPost, path: "/v1/sinks/{name}/test", id: "try-sink", summary: "Send a test notification and return the result",
		role: starling.ACLOperator, place: atLeader,
		demand: needsRole(),
	}, func(ctx context.Context, in *sinkName) (*answer[*starling.SinkTrial], error) {
		trial, err := a.Sinks.TrySink(ctx, in.Name)
		if err != nil {
			return nil, err
		}
		return &answer[*starling.SinkTrial]{a.State.Leader().Index, trial}, nil
	})
	register(a, route{
		method: http.MethodDelete, path: "/v1/sinks/{name}", id: "delete-sink", summary: "Delete a sink and discard its pending notifications",
		role: starling.ACLOperator, place: atLeader, status: http.StatusNoContent,
		demand: needsRole(),
	}, func(ctx context.Context, in *sinkName) (*none, error) {
		return nothing(a.Sinks.DeleteSink(ctx, callOf(ctx).actor, in.Name))
	})
}
