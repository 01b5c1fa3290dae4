package rpcapi

import (
	"log/slog"
	"net/http"
	"time"

	"golang.org/x/time/rate"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// failureLogger returns the function that logs one route's errors. A node repeats an invalid request, such as a report
// beyond a limit, and may never succeed, so those are logged once a minute. The audit trail has the forbidden ones.
func failureLogger(log *slog.Logger, route string) func(*http.Request, error) {
	refusals := &rate.Sometimes{Interval: time.Minute}
	return func(r *http.Request, err error) {
		switch {
		case rpc.ProblemOf(err).Status == http.StatusInternalServerError:
			log.Error("request failed", "route", route, "err", err)
		case starling.IsInvalid(err):
			caller, _ := starling.IdentityFrom(r.Context())
			refusals.Do(func() { log.Warn("refused a node's request", "route", route, "caller", caller.Name, "err", err) })
		}
	}
}
