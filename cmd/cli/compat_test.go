package cli

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/starlingdeploy/starling/internal/config/compatmode"
)

func TestCompatSelectsTheLastColumn(t *testing.T) {
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if _, err := io.WriteString(w, `[{"name":"m1","problem":"disk is full","version":"1.2.3"}]`); err != nil {
			t.Error(err)
		}
	}))
	defer srv.Close()
	for mode, want := range map[string]struct {
		code int
		text string
	}{"": {0, "1.2.3\n"}, "0.4": {0, "1.2.3\n"}, "0.3": {0, "disk is full\n"}, "3": {2, "set it to 0.3, or unset it"}} {
		var out strings.Builder
		env := map[string]string{"STARLING_ADDR": srv.URL, "STARLING_TOKEN": "t", compatmode.Variable: mode}
		code := Run(t.Context(), []string{"node", "list"}, func(name string) string { return env[name] }, Stdio{Out: &out, Err: &out})
		if code != want.code || !strings.Contains(out.String(), want.text) {
			t.Errorf("%q: exit %d:\n%s", mode, code, &out)
		}
	}
}
