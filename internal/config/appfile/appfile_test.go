package appfile

import (
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

const appHCL = `
app "hello" {
  source {
    git    = "https://git.example/hello.git"
    branch = "main"
  }
  build {
    command = ["go", "build", "-o", "out/hello", "."]
    output  = "out"
    timeout = "15m"
    network = false
  }
  deploy {
    targets  = "role == web"
    run      = ["./hello"]
    deadline = "30m"
    health {
      http          = "http://127.0.0.1:$PORT/healthz"
      interval      = "1s"
      healthy_after = "3s"
    }
    hooks {
      pre  = ["./migrate"]
      post = []
    }
    strategy {
      gate        = "all_regions"
      waves       = ["1%", "10%", "100%"]
      bake        = "30s"
      max_failed  = "1%"
      auto_revert = true
      approval    = false
    }
  }
}
`

func TestAppFile(t *testing.T) {
	apps, err := Parse("app.hcl", []byte(appHCL))
	if err != nil || len(apps) != 1 {
		t.Fatalf("%v, %v", apps, err)
	}
	a := apps[0]
	if a.Name != "hello" || a.Build.Timeout.D() != 15*time.Minute || a.Deploy.Health.HTTP != "http://127.0.0.1:$PORT/healthz" ||
		!a.Deploy.Strategy.AutoRevert || a.Deploy.Keep != starling.DefaultKeep || a.Deploy.Strategy.Queue != starling.QueueLatest {
		t.Errorf("%+v", a)
	}
	full, err := Parse("app.hcl", []byte(strings.Replace(appHCL, `bake        = "30s"`, `bake        = "30s"
      regions           = [["eu-west"], ["us-east", "us-west"]]
      min_healthy_time  = "10s"
      progress_deadline = "5m"
      queue             = "every"
      freeze "weekend" {
        days = ["sat", "sun"]
        from = "00:00"
        to   = "24:00"
        zone = "Europe/Berlin"
      }
      freeze "year-end" {
        from  = "2026-12-20T00:00:00Z"
        until = "2027-01-04T08:00:00Z"
      }`, 1)))
	if err != nil {
		t.Fatal(err)
	}
	want := starling.Strategy{
		Gate: starling.GateAllRegions, Waves: []string{"1%", "10%", "100%"}, Bake: starling.Duration(30 * time.Second), MaxFailed: "1%", AutoRevert: true,
		Regions: [][]string{{"eu-west"}, {"us-east", "us-west"}}, MinHealthyTime: starling.Duration(10 * time.Second),
		ProgressDeadline: starling.Duration(5 * time.Minute), Queue: starling.QueueEvery,
		MaxUnavailable: "25%", Traffic: &starling.TrafficAnalysis{
			LowTraffic: starling.LowTrafficContinue, Patience: starling.Duration(time.Minute), WarmUp: new(starling.Duration(30 * time.Second)), Watch: starling.Duration(2 * time.Minute),
		},
		Freeze: []starling.Freeze{
			{Name: "weekend", Days: []string{"sat", "sun"}, From: "00:00", To: "24:00", Zone: "Europe/Berlin"},
			{Name: "year-end", From: "2026-12-20T00:00:00Z", Until: "2027-01-04T08:00:00Z"},
		},
	}
	if got := full[0].Deploy.Strategy; !reflect.DeepEqual(got, want) {
		t.Errorf("strategy\n got %+v\nwant %+v", got, want)
	}
	least, err := Parse("app.hcl", []byte(`app "files" {}`))
	if err != nil || !least[0].Deploy.Strategy.AutoRevert || least[0].Build != nil || len(least[0].Deploy.Strategy.Waves) != 1 {
		t.Errorf("the least app: %+v, %v", least, err)
	}
}

func TestAppFileErrorsSayWhereAndWhat(t *testing.T) {
	for name, c := range map[string]struct{ from, to, want string }{
		"typo":     {"healthy_after", "healthy_aftre", "app.hcl:20,7"},
		"block":    {"strategy {", "stratgy {", "app.hcl:26,5"},
		"unclosed": {"approval    = false\n    }\n  }\n}", "", "app.hcl:"},
		"duration": {`"15m"`, `"15 minutes"`, "build.timeout"},
		"selector": {"role == web", "role is web", "deploy.targets"},
		"waves":    {`"1%", "10%", "100%"`, `"1%", "10%"`, "deploy.strategy.waves"},
		"failures": {`max_failed  = "1%"`, `max_failed  = "some"`, "deploy.strategy.max_failed"},
		"freeze":   {`max_failed  = "1%"`, "freeze \"night\" {\n from = \"22:00\"\n to = \"25:00\"\n}", "deploy.strategy.freeze[0].to"},
		"regions":  {`max_failed  = "1%"`, `regions = [["eu"], ["us", "eu"]]`, "deploy.strategy.regions[1]"},
	} {
		_, err := Parse("app.hcl", []byte(strings.Replace(appHCL, c.from, c.to, 1)))
		if err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: error %v, want one with %q", name, err, c.want)
		}
	}
}
