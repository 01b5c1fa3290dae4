package httpapi

import (
	"errors"
	"strings"
	"testing"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// A key that comes with other content is told from input that makes no sense: by 422, with
// the deployment that has it.
func TestAnIdempotencyKeyWithOtherContentIs422(t *testing.T) {
	b := newBackend("r1")
	fixture(t, b)
	srv := serve(t, Config{Services: servicesOf(b)})
	first, _, err := b.Submit(t.Context(), "ann", starling.Submission{App: "hello", SHA: sha, IdempotencyKey: "nightly"})
	if err != nil {
		t.Fatal(err)
	}
	other := strings.Repeat("b", 40)
	res, body := request(t, srv, "POST", "/v1/deployments", `{"app":"hello","sha":"`+other+`"}`, "Idempotency-Key", "nightly")
	p := problemIn(t, res, body)
	if res.StatusCode != 422 || p.Status != 422 || p.Kind != "invalid" || p.Field != "Idempotency-Key" || p.In != "header" ||
		!strings.Contains(p.Detail, first.ID) || !strings.Contains(p.Hint, "a new key") {
		t.Errorf("%s %s", res.Status, body)
	}
	if res, body := request(t, srv, "POST", "/v1/deployments", `{"app":"hello","sha":"`+sha+`"}`, "Idempotency-Key", "nightly"); res.StatusCode != 200 || !strings.Contains(body, first.ID) {
		t.Errorf("the same content: %s %s", res.Status, body)
	}
	// What huma itself finds wrong is 400, as ever.
	if res, body := request(t, srv, "GET", "/v1/deployments?limit=x", ""); res.StatusCode != 400 {
		t.Errorf("%s %s", res.Status, body)
	}

	c, err := client.New(client.Config{Addr: srv.URL})
	if err != nil {
		t.Fatal(err)
	}
	_, err = c.Submit(t.Context(), starling.Submission{App: "hello", SHA: other, IdempotencyKey: "nightly"})
	if e := new(client.Error); !errors.As(err, &e) || e.Status != 422 || !strings.Contains(err.Error(), first.ID) || !starling.IsInvalid(err) {
		t.Errorf("the client says %v", err)
	}
}
