package starling

import (
	"errors"
	"strings"
	"testing"
)

func TestAddressesOfHealthChecks(t *testing.T) {
	for _, c := range []struct {
		http, tcp string
		want      string // part of the error; empty: none
	}{
		{http: "http://127.0.0.1:$PORT/healthz"},
		{http: "http://127.0.0.1:${PORT}/healthz?deep=1"},
		{http: "https://localhost/"},
		{http: "http://[::1]:8080/"},
		{http: "http://$STARLING_NODE:80/"},
		{tcp: "127.0.0.1:$PORT"},
		{tcp: "[::1]:${PORT}"},
		{tcp: ":8080"},
		{tcp: "localhost:http"},
		{http: "127.0.0.1:8080/healthz", want: "want a URL"},
		{http: "/healthz", want: "want a URL"},
		{http: "ftp://127.0.0.1/", want: "want a URL"},
		{http: "http://127.0.0.1:99999/", want: "from 1 to 65535"},
		{http: "http://127.0.0.1:${PORT/", want: "${ must be followed by"},
		{http: "http://127.0.0.1:${}/", want: "${ must be followed by"},
		{http: "http://127.0.0.1:${PORT:-80}/", want: "${ must be followed by"},
		{tcp: "8080", want: "want host and port"},
		{tcp: "127.0.0.1", want: "want host and port"},
		{tcp: "127.0.0.1:0", want: "want host and port"},
		{tcp: "http://127.0.0.1:80", want: "want host and port"},
	} {
		h := &Health{HTTP: c.http, TCP: c.tcp}
		err := h.CheckAddress()
		var field *FieldError
		if c.want == "" && err != nil || c.want != "" && (!errors.As(err, &field) || !strings.Contains(err.Error(), c.want)) {
			t.Errorf("%s%s: %v, want %q", c.http, c.tcp, err, c.want)
		}
	}
	if err := (*Health)(nil).CheckAddress(); err != nil {
		t.Error(err)
	}
}
