package cli

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/starlingdeploy/starling/cmd/cli/exit"
)

func TestEnvironmentUsageErrors(t *testing.T) {
	server := httptest.NewServer(http.NotFoundHandler())
	defer server.Close()
	for _, line := range []string{"promote shop staging", "promote d-1 --detach", "promote shop a b --all", "promote shop a b --sha=", "rollback shop --env=", "status --env qa"} {
		if _, errs, code := cli(t, append(strings.Fields(line), "--addr="+server.URL)...); code != exit.Usage {
			t.Errorf("%s: exit %d: %s", line, code, errs)
		}
	}
}
