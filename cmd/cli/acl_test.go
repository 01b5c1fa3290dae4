package cli

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
)

func TestANarrowedTokenWithoutExpiryIsRefused(t *testing.T) {
	var requests atomic.Int64
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		requests.Add(1)
		fmt.Fprint(w, "{}")
	}))
	defer srv.Close()
	env := map[string]string{"STARLING_ADDR": srv.URL, "STARLING_TOKEN": "token"}
	for flags, accepted := range map[string]bool{"--ttl 0": true, "--ttl 1h --app shop": true, "--ttl 0 --app shop": false} {
		requests.Store(0)
		var out strings.Builder
		args := strings.Fields("acl token create --name ci --role deployer " + flags)
		code := Run(t.Context(), args, func(name string) string { return env[name] }, Stdio{strings.NewReader(""), &out, &out})
		if (code == 0) != accepted || (requests.Load() > 0) != accepted {
			t.Errorf("%s: exit %d after %d requests: %s", flags, code, requests.Load(), &out)
		}
	}
}
