package httpapi

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httputil"
	"net/url"
	"regexp"
	"strconv"
	"time"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server/routing/forward"
)

// attempt is the outcome of handling a request on this server.
type attempt struct {
	lost    error // set if leadership was lost before a response was sent
	refused int   // HTTP status with which the handler rejected the request, or 0
}

// repeatable reports whether the server may retry a write that failed with err: either it had no effect, or it is idempotent.
func (r route) repeatable(err error) bool {
	if r.method == http.MethodGet || r.stream {
		return false // a consistent read was already confirmed; a streamed body cannot be replayed
	}
	return errors.Is(err, starling.ErrNotLeader) || r.keyed && errors.Is(err, starling.ErrOutcomeUnknown)
}

// serve handles a request locally or forwards it to the responsible leader. An error means that no response was sent.
func (a *api) serve(r route, hctx huma.Context, next func(huma.Context), c *call) error {
	req, w := humago.Unwrap(hctx)
	if left, ok := forward.Left(req); ok && c.stale && r.method == http.MethodGet { // some handlers query leaders for part of the response
		ctx, cancel := context.WithTimeout(hctx.Context(), left)
		defer cancel()
		hctx = huma.WithContext(hctx, ctx)
	}
	begun := time.Now()
	handle := func() error {
		if c.attempt = (&attempt{}); r.observes && !c.stale {
			a.State.AwaitReports(req.Context())
		}
		a.handling(req)
		next(plainContext{huma.WithValue(hctx, callKey{}, *c), c.attempt})
		if c.attempt.lost == nil && r.method != http.MethodGet && !r.reads {
			a.Logger.Info("change", "request", r.id, "path", req.URL.Path, "actor", c.actor,
				"status", hctx.Status(), "took", time.Since(begun).Round(time.Millisecond))
		}
		return c.attempt.lost
	}
	err := forward.Do(req, a.Patience, forward.Route{
		Find: func(ctx context.Context) (http.RoundTripper, error) { return a.leaderFor(ctx, r, req, c.body) },
		Here: func() error {
			if !asked(req, "consistent") {
				return handle()
			}
			err := a.State.Confirm(req.Context())
			switch {
			case err == nil:
				return handle()
			case errors.Is(err, starling.ErrNotLeader), errors.Is(err, starling.ErrUnavailable):
				return err
			}
			writeProblem(w, a.problem(r, err))
			return nil
		},
		There: func(via http.RoundTripper) error {
			req.Body = io.NopCloser(bytes.NewReader(c.body)) // forward only the body that the route reads
			if r.stream {
				req.Body = io.NopCloser(c.stream) // admit closes it, so it is reusable after an attempt that sent nothing
			} else {
				req.ContentLength, req.TransferEncoding = int64(len(c.body)), nil
			}
			return a.proxyRequest(w, req, via)
		},
	})
	if r.anywhere && errors.Is(err, starling.ErrUnavailable) {
		return handle() // fall back to local state
	}
	return err
}

// leaderFor returns a transport to the server that must serve the request, nil for this one.
func (a *api) leaderFor(ctx context.Context, r route, req *http.Request, body []byte) (http.RoundTripper, error) {
	switch region := req.URL.Query().Get("region"); {
	case r.regional && region != "" && region != a.State.Leader().Region:
		return a.leaderOfRegion(ctx, region)
	case r.place == here && asked(req, "consistent"):
		return a.Router.Route(ctx, "", "")
	case r.place == here || r.method == http.MethodGet && asked(req, "stale"):
		return nil, nil
	}
	var app, deployment string
	switch r.place {
	case atApp:
		app = req.PathValue("app")
	case atSubmitted:
		app = nameIn(body, "app")
	case atApplied:
		if app = req.PathValue("app"); app == "" {
			app = nameIn(body, "name")
		}
		if _, ok := a.State.App(app); !ok {
			if home := environmentHome(body); home != "" {
				return a.Router.RouteTo(ctx, home)
			}
			return a.Router.Route(ctx, "", "")
		}
	case atArtifact:
		return a.Router.Route(ctx, a.ownerOf(req.PathValue("digest")), "")
	case atDeployment:
		deployment = req.PathValue("id")
	}
	// An invalid name exists in no region, so the local handler rejects it without a lookup.
	if r.place != atLeader && !nameRE.MatchString(app+deployment) {
		return nil, nil
	}
	switch r.id {
	case "rollback-app", "stop-app", "cancel-deployment", "abort-deployment":
		ctx = forward.WithUrgency(ctx)
	}
	return a.Router.Route(ctx, app, deployment)
}

// leaderOfRegion returns a transport to the leader of the region in ?region. That server checks rights and audits the request.
func (a *api) leaderOfRegion(ctx context.Context, region string) (http.RoundTripper, error) {
	via, err := a.Router.RouteTo(ctx, region)
	if invalid, ok := errors.AsType[*starling.FieldError](err); ok {
		return nil, starling.WithHint("region", notFoundHints["region"], "%s", invalid.Problem)
	}
	return via, err
}

var nameRE = regexp.MustCompile(`^[A-Za-z0-9_-]{1,64}$`)

// proxyRequest proxies the request unchanged. It returns an error only if no response was sent.
func (a *api) proxyRequest(w http.ResponseWriter, req *http.Request, via http.RoundTripper) (failed error) {
	times, err := strconv.Atoi(req.Header.Get(HeaderForwarded))
	if err != nil {
		times = 0
	}
	if times < 0 || times >= maxForwards {
		writeProblem(w, &Problem{
			Status: http.StatusServiceUnavailable, Kind: "unavailable",
			Detail: fmt.Sprintf("request was forwarded by %d servers without reaching one that can handle it", maxForwards),
			Hint:   "the leader is changing: try again in a second",
		})
		return nil
	}
	proxy := &httputil.ReverseProxy{
		Rewrite: func(p *httputil.ProxyRequest) {
			p.SetURL(&url.URL{Scheme: "http", Host: "starling"})
			p.Out.Header.Set(HeaderForwarded, strconv.Itoa(times+1))
			tellOrigin(p.Out.Header, originOf(req))
		},
		Transport:     via,
		FlushInterval: -1, // logs are streams
		ErrorLog:      slog.NewLogLogger(a.Logger.Handler(), slog.LevelDebug),
		ModifyResponse: func(*http.Response) error {
			witnessOf(req).proxied = true
			return nil
		},
		ErrorHandler: func(_ http.ResponseWriter, req *http.Request, err error) {
			failed = fmt.Errorf("forward %s: %w: %w", req.URL.Path, starling.ErrUnavailable, err)
		},
	}
	proxy.ServeHTTP(w, req)
	return failed
}
