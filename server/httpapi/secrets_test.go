package httpapi

import (
	"strings"
	"testing"
)

func TestSecretsAreWrittenAndNeverRead(t *testing.T) {
	b := newBackend("r1")
	fixture(t, b)
	srv := serve(t, Config{Services: servicesOf(b)})
	const at = "/v1/apps/hello/secrets/DB_PASSWORD"
	if res, body := request(t, srv, "PUT", at, "correct horse"); res.StatusCode != 200 || strings.Contains(body, "horse") || strings.Contains(body, "sealed") {
		t.Errorf("%d: %s", res.StatusCode, body)
	}
	if _, body := request(t, srv, "GET", "/v1/apps/hello/secrets", ""); !strings.Contains(body, `"DB_PASSWORD"`) || strings.Contains(body, "c2VhbGVk") {
		t.Error(body)
	}
	if res, _ := request(t, srv, "GET", at, ""); res.StatusCode != 405 && res.StatusCode != 404 {
		t.Errorf("a value can be asked for: %d", res.StatusCode)
	}
	if res, body := request(t, srv, "DELETE", at, ""); res.StatusCode != 204 {
		t.Errorf("%d: %s", res.StatusCode, body)
	}
	if res, _ := request(t, srv, "GET", "/v1/apps/nothing/secrets", ""); res.StatusCode != 404 {
		t.Errorf("of no app: %d", res.StatusCode)
	}
}
