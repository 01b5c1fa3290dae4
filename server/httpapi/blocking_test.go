package httpapi

import (
	"io"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestBlockingQuery(t *testing.T) {
	b := newBackend("r1")
	fixture(t, b)
	srv := serve(t, Config{Services: servicesOf(b)})
	began := time.Now()
	res, _ := request(t, srv, "GET", "/v1/apps?index=2&wait=50ms", "")
	if res.Header.Get(HeaderIndex) != "2" || time.Since(began) < 50*time.Millisecond {
		t.Errorf("index %q after %s", res.Header.Get(HeaderIndex), time.Since(began))
	}
	answered := make(chan string)
	go func() {
		res, err := srv.Client().Get(srv.URL + "/v1/apps?index=2&wait=60s")
		if err != nil {
			answered <- err.Error()
			return
		}
		defer res.Body.Close()
		body, err := io.ReadAll(res.Body)
		if err != nil {
			body = []byte(err.Error())
		}
		answered <- res.Header.Get(HeaderIndex) + string(body)
	}()
	app := starling.App{Name: "second"}
	app.SetDefaults()
	if _, err := b.ApplyApp(t.Context(), "test", app, nil); err != nil {
		t.Fatal(err)
	}
	if got := <-answered; !strings.HasPrefix(got, "3[") || !strings.Contains(got, "second") {
		t.Errorf("answered %s", got)
	}
}
