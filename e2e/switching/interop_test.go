package switching

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	appproxy "github.com/starlingdeploy/starling/agent/proxy"
	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestGRPCInteroperabilityThroughTheProxy(t *testing.T) {
	if *binDir == "" {
		t.Skip("run it with `make test-switching`")
	}
	const cases, rounds = 14, 5
	programs, dir := filepath.Join(*binDir, "switching-programs"), t.TempDir()
	private, public := testenv.FreePort(t), fmt.Sprint("127.0.0.1:", testenv.FreePort(t))
	server := exec.CommandContext(t.Context(), programs, "grpc-interop-server")
	server.Env = []string{fmt.Sprint("PORT=", private)}
	if err := server.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = server.Wait() }) // killed with the test's context
	control := appproxy.Client(filepath.Join(dir, "control"))
	launch := appproxy.Launch{Program: []string{filepath.Join(*binDir, "starling"), "keeper"}, App: "interop", Address: public, Log: filepath.Join(dir, "log")}
	if _, err := control.Start(launch, nil); err != nil {
		t.Fatal(err)
	}
	defer control.Close()
	if err := control.Route(appproxy.Routes{Protocol: starling.ProxyHTTP, Backends: []string{fmt.Sprint("127.0.0.1:", private)}}); err != nil {
		t.Fatal(err)
	}
	for range rounds {
		if out, err := exec.Command(programs, "grpc-interop", public).CombinedOutput(); err != nil || strings.Count(string(out), "passed ") != cases {
			t.Fatalf("%v:\n%s", err, out)
		}
	}
	if status, err := control.Status(t.Context()); err != nil || len(status.Errors) > 0 {
		t.Errorf("errors of the proxy: %v, %v", status.Errors, err)
	}
}
