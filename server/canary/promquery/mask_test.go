package promquery

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"time"
)

func TestErrorsMaskHeaders(t *testing.T) {
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = fmt.Fprintf(w, `{"status": "error", "error": "bad %s"}`, r.Header.Get("X-Team"))
	}))
	defer srv.Close()
	at := &url.URL{Scheme: "http", Host: srv.Listener.Addr().String(), Path: "/"}
	s := Source{URL: at, Headers: map[string]string{"X-Team": strings.Repeat("sesame", 100)}, Transport: srv.Client().Transport}
	if _, err := s.Query(t.Context(), "up", time.Time{}); !strings.HasSuffix(fmt.Sprint(err), "bad ***") {
		t.Error(err)
	}
}
