package httpapi

import (
	"context"
	"net/http"
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server/routing/forward"
)

// lostHome is a backend whose apps have their home in a region that does not answer.
type lostHome struct{ *backend }

func (lostHome) Route(ctx context.Context, _, _ string) (http.RoundTripper, error) {
	if forward.Urgent(ctx) {
		return nil, &forward.UnreachableError{Region: "r2", Err: starling.ErrUnavailable}
	}
	return nil, starling.ErrUnavailable
}

func TestAnUnreachableHomeIsNamedInThe503(t *testing.T) {
	srv := serve(t, Config{Services: servicesOf(lostHome{newBackend("r1")})})
	for _, path := range []string{"apps/hello/rollback", "apps/hello/stop", "deployments/d1/cancel", "deployments/d1/abort"} {
		res, body := request(t, srv, "POST", "/v1/"+path, "{}")
		if p := problemIn(t, res, body); p.Status != 503 || p.UnreachableHome != "r2" {
			t.Errorf("%s: %s %s", path, res.Status, body)
		}
	}
}
