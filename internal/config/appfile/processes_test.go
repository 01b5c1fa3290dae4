package appfile

import (
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestAppFileWithProcesses(t *testing.T) {
	const text = `app "shop" {
  deploy {
    env = { LOG = "info" }
    process "web" {
      run   = ["./server"]
      count = 2
      port  = 8080
      drain = "5s"
      health {
        http = "http://127.0.0.1:$PORT/healthz"
      }
    }
    process "worker" {
      run         = ["./worker"]
      alone       = true
      stop_signal = "SIGINT"
      limits {
        memory_mb = 256
      }
    }
  }
}
`
	apps, err := Parse("app.hcl", []byte(text))
	if err != nil {
		t.Fatal(err)
	}
	second := func(n int) starling.Duration { return starling.Duration(time.Duration(n) * time.Second) }
	want := map[string]starling.Process{
		"web": {Run: []string{"./server"}, Count: 2, Port: 8080, Drain: second(5), Health: &starling.Health{HTTP: "http://127.0.0.1:$PORT/healthz",
			Interval: second(1), Timeout: second(2), HealthyAfter: second(3), Deadline: second(60)}},
		"worker": {Run: []string{"./worker"}, Alone: true, StopSignal: "SIGINT", Limits: &starling.Limits{MemoryMB: 256}},
	}
	if got := apps[0].Deploy.Processes; !reflect.DeepEqual(got, want) {
		t.Errorf("%+v", got)
	}
	for wrong, want := range map[string]string{
		strings.Replace(text, `"worker" {`, `"web" {`, 1):                     `"web" has two blocks`,
		strings.Replace(text, "    env =", "    run = [\"x\"]\n    env =", 1): "deploy.run: cannot be combined with process blocks",
		strings.Replace(text, `"5s"`, `"5"`, 1):                               "deploy.process.web.drain: ",
	} {
		if _, err := Parse("app.hcl", []byte(wrong)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("want %s: %v", want, err)
		}
	}
}
