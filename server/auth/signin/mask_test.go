package signin

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"golang.org/x/oauth2"
)

func TestProviderErrorsMaskCredentials(t *testing.T) {
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, secret, _ := r.BasicAuth()
		http.Error(w, "bad "+secret+" "+r.FormValue("refresh_token"), http.StatusBadGateway)
	}))
	defer srv.Close()
	c := &client{Provider: &Provider{}, issuer: &issuer{}}
	c.oauth = oauth2.Config{ClientSecret: "open sesame", Endpoint: oauth2.Endpoint{TokenURL: srv.URL, AuthStyle: oauth2.AuthStyleInHeader}}
	c.http = c.recording(srv.Client())
	if err := c.renew(t.Context(), &pass{Refresh: "hunter2"}); !strings.Contains(fmt.Sprint(err), "bad *** ***") {
		t.Error(err)
	}
}
