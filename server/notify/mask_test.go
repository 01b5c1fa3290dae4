package notify

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"
)

func TestRefusalDoesNotRepeatCredentials(t *testing.T) {
	receiver := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		http.Error(w, "Cannot POST "+r.RequestURI+" "+r.URL.Query().Get("token")+" "+r.Header.Get("Authorization"), http.StatusNotFound)
	}))
	defer receiver.Close()
	p := Poster{client: receiver.Client()}
	a, err := p.ask(t.Context(), http.MethodPost, receiver.URL+"/services/path-sesame?token=query%2fsesame", nil, http.Header{"Authorization": {"Bearer header-sesame"}})
	if err != nil {
		t.Fatal(err)
	}
	if text := a.refusal(time.Now()).Error(); strings.Contains(text, "sesame") || !strings.Contains(text, "Cannot POST /services/") {
		t.Error(text)
	}
}
