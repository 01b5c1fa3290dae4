package cli

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/starlingdeploy/starling/cmd/cli/exit"
	"github.com/starlingdeploy/starling/internal/testenv"
)

func TestHintsNameTheSetting(t *testing.T) {
	mute, foreign := testenv.ClosingServer(t), httptest.NewTLSServer(http.NotFoundHandler())
	defer foreign.Close()
	host := strings.TrimPrefix(mute, "http://")
	t.Setenv("STARLING_ADDR", mute)
	for addr, want := range map[string]string{mute: "the server in STARLING_ADDR", mute + "/": "the server in --addr", host: "with http://", foreign.URL: "STARLING_CACERT"} {
		if _, errs, code := cli(t, "status", "--addr", addr); code != exit.Failed || !strings.Contains(errs, want) || strings.Count(errs, "\n") != 2 {
			t.Errorf("%s: exit %d: %s", addr, code, errs)
		}
	}
}

func TestOutputNamesTheSchemeOfATLSServer(t *testing.T) {
	srv := httptest.NewTLSServer(http.NotFoundHandler())
	defer srv.Close()
	t.Setenv("STARLING_ADDR", strings.Replace(srv.URL, "https", "http", 1))
	if _, errs, _ := cli(t, "status"); !strings.Contains(errs, "to "+srv.URL) || !strings.Contains(errs, "STARLING_CACERT") {
		t.Error(errs)
	}
}
