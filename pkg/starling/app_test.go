package starling_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestAppDefaultsAndValidation(t *testing.T) {
	valid := func() starling.App {
		a := starling.App{
			Name: "hello", Source: starling.SourceSpec{Git: "https://git.example/hello.git"},
			Build:  &starling.BuildSpec{Command: []string{"make"}},
			Deploy: starling.DeploySpec{Health: &starling.Health{HTTP: "http://127.0.0.1:$PORT/"}},
		}
		return a
	}
	for name, c := range map[string]struct {
		change func(*starling.App)
		field  string
	}{
		"valid":           {func(*starling.App) {}, ""},
		"name":            {func(a *starling.App) { a.Name = "Hello World" }, "name"},
		"no command":      {func(a *starling.App) { a.Build.Command = nil }, "build.command"},
		"no repository":   {func(a *starling.App) { a.Source.Git = "" }, "source.git"},
		"option as URL":   {func(a *starling.App) { a.Source.Git = "--upload-pack=x" }, "source.git"},
		"output escapes":  {func(a *starling.App) { a.Build.Output = "../x" }, "build.output"},
		"two checks":      {func(a *starling.App) { a.Deploy.Health.TCP = "x:1" }, "deploy.health"},
		"gate":            {func(a *starling.App) { a.Deploy.Strategy.Gate = "some" }, "deploy.strategy.gate"},
		"waves fall":      {func(a *starling.App) { a.Deploy.Strategy.Waves = []string{"50%", "10%", "100%"} }, "deploy.strategy.waves"},
		"waves end early": {func(a *starling.App) { a.Deploy.Strategy.Waves = []string{"50%"} }, "deploy.strategy.waves"},
		"max failed":      {func(a *starling.App) { a.Deploy.Strategy.MaxFailed = "NaN%" }, "deploy.strategy.max_failed"},
		"deadline":        {func(a *starling.App) { a.Deploy.Deadline = starling.Duration(1) }, "deploy.deadline"},
		"targets":         {func(a *starling.App) { a.Deploy.Targets = "role ~ web" }, "deploy.targets"},
	} {
		a := valid()
		a.SetDefaults()
		c.change(&a)
		err := a.Validate()
		switch {
		case c.field == "" && err != nil:
			t.Errorf("%s: %v", name, err)
		case c.field != "" && (err == nil || !strings.HasPrefix(err.Error(), c.field+":")):
			t.Errorf("%s: error %v, want one about %s", name, err, c.field)
		}
	}
	a := valid()
	a.SetDefaults()
	cutoffs, err := (&starling.Strategy{Waves: []string{"1%", "10%", "100%"}}).Cutoffs()
	if err != nil || !slices.Equal(cutoffs, []starling.Cutoff{10_000, 100_000, starling.CutoffAll}) {
		t.Errorf("cutoffs %v, %v", cutoffs, err)
	}
}

func TestBuildKeyTellsBuildsApart(t *testing.T) {
	app := func(command string) *starling.App {
		return &starling.App{Name: "a", Build: &starling.BuildSpec{Command: []string{command}, Env: map[string]string{"X": "1", "Y": "2"}}}
	}
	key := app("make").BuildKey("s1")
	for range 50 { // Go's maps have no order of their own
		if again := app("make").BuildKey("s1"); again != key {
			t.Fatalf("the same build has two keys, %s and %s", key, again)
		}
	}
	if key == app("make").BuildKey("s2") || key == app("ninja").BuildKey("s1") {
		t.Error("different builds share a key")
	}
}
