package server

import (
	"cmp"
	"context"
	"net/http"
	"net/url"

	"github.com/starlingdeploy/starling/internal/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// handler is a route with the function that serves it.
type handler struct {
	rpc.Endpoint
	serve func(http.ResponseWriter, *http.Request, *caller) error
}

// caller describes a request, apart from its body.
type caller struct {
	starling.Identity        // verified; empty on enrolment streams
	term              *term  // nil on routes that any server answers
	ID                string // the value of {id} in the path
	Query             url.Values
	RemoteAddr        string
}

// handle binds a route to the function that computes its response.
func handle[Request, Response any](rt rpc.Route[Request, Response], serve func(context.Context, *caller, Request) (Response, error)) handler {
	return handler{rpc.Endpoint(rt), func(w http.ResponseWriter, r *http.Request, c *caller) error {
		var req Request
		if _, none := any(&req).(*rpc.None); !none {
			r.Body = http.MaxBytesReader(w, r.Body, cmp.Or(rt.MaxBytes, rpc.MaxBodyBytes))
			if err := decode(r, &req); err != nil {
				return err
			}
		}
		c.ID, c.Query, c.RemoteAddr = r.PathValue("id"), r.URL.Query(), r.RemoteAddr
		res, err := serve(r.Context(), c, req)
		if err != nil {
			return err
		}
		if _, none := any(&res).(*rpc.None); none {
			w.WriteHeader(http.StatusNoContent)
			return nil
		}
		return answer(w, res)
	}}
}

// handleNoContent binds a route whose response has no body.
func handleNoContent[Request any](rt rpc.Route[Request, rpc.None], serve func(context.Context, *caller, Request) error) handler {
	return handle(rt, func(ctx context.Context, c *caller, req Request) (rpc.None, error) {
		return rpc.None{}, serve(ctx, c, req)
	})
}

// Wrap returns a handler that passes each request through middleware before its body is read.
func (h handler) Wrap(middleware func(ctx context.Context, serve func(context.Context) error) error) handler {
	return handler{h.Endpoint, func(w http.ResponseWriter, r *http.Request, c *caller) error {
		return middleware(r.Context(), func(ctx context.Context) error { return h.serve(w, r.WithContext(ctx), c) })
	}}
}

// anonymous serves routes to callers without a certificate, one request for each stream.
func (s *Server) anonymous(handlers ...handler) http.Handler {
	mux := http.NewServeMux()
	for _, h := range handlers {
		mux.HandleFunc(h.Pattern, func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Connection", "close")
			if err := h.serve(w, r, &caller{}); err != nil {
				if rpc.ProblemOf(err).Status == http.StatusInternalServerError {
					s.cfg.Logger.Error("enrolment failed", "err", err)
				}
				s.Trail.NotePeer(r, err)
				rpc.WriteProblem(w, err)
			}
		})
	}
	return mux
}
