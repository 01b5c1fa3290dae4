package appfile

import (
	"fmt"
	"strings"
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestEnvironmentsAreLaidOverTheirApp(t *testing.T) {
	t.Parallel()
	apps, err := Parse("f", []byte(`app "shop" {
  labels = { team = "a" }
  source {
    git    = "https://git.example/shop.git"
    branch = "main"
  }
  build {
    command = ["make"]
    secrets = ["NPM"]
  }
  deploy {
    env     = { A = "1", B = "2", C = "3" }
    secrets = ["S"]
    provenance { built_for = ["other"] }
    process "web" {
      run = ["./web"]
      health { tcp = "127.0.0.1:$PORT" }
    }
    strategy { approval = true }
  }
  environment "dev" {}
  environment "qa" {
    branch = "refs/heads/next"
    labels = { tier = "qa" }
    deploy {
      env     = { A = 1.10, B = null }
      secrets = []
      process "web" {
        count = 2
        health {
          tcp  = null
          exec = ["./check"]
        }
      }
      strategy { approval = false }
    }
  }
  environment "live" {
    keep_name    = true
    promote_from = "qa"
  }
}`))
	if err != nil || len(apps) != 3 {
		t.Fatal(apps, err)
	}
	for i, want := range []string{
		`deploy.env.A="1.10" deploy.env.B= deploy.process.web.count=2 deploy.process.web.health.exec=["./check"] deploy.process.web.health.tcp= ` +
			`deploy.provenance.built_for=["other","shop-dev"] deploy.secrets= deploy.strategy.approval=false environment.name="qa" environment.order=2 ` +
			`labels.tier="qa" name="shop-qa" source.branch="next"`,
		`build.secrets= deploy.provenance.built_for=["other","shop-dev","shop-qa"] environment.name="live" environment.order=3 environment.promote_from="qa" name="shop" source.branch=`,
	} {
		var got []string
		for _, c := range starling.DiffSpecs(&apps[0], &apps[i+1]) {
			got = append(got, c.Field+"="+c.New)
		}
		if strings.Join(got, " ") != want {
			t.Errorf("got  %s\nwant %s", got, want)
		}
	}
	apps, err = Parse("f", []byte(`{"app": {"a": {"deploy": {"env": {"A": "1"}}, "environment": {"z": {}, "b": {"deploy": {"env": {"B": "2"}}}}}}}`))
	if err != nil || apps[1].Name != "a-b" || fmt.Sprint(apps[1].Deploy.Env) != "map[A:1 B:2]" {
		t.Errorf("JSON: %+v: %v", apps, err)
	}
}

func TestWrongEnvironments(t *testing.T) {
	t.Parallel()
	var many strings.Builder
	for i := range starling.MaxEnvironments {
		fmt.Fprintf(&many, `environment "e%d" {};`, i)
	}
	for _, c := range []struct {
		text  string // from line 3 on; a semicolon ends a line
		line  int
		words string
	}{
		{`environment "one" {}`, 3, "defined twice"},
		{`environment "Two" {}`, 3, "lower-case"},
		{`environment "two" {;keep_name = true;}`, 4, "already keeps the name"},
		{`environment "two" {;promote_from = "three";};environment "three" {}`, 4, "not an environment defined above"},
		{`environment "two" {;promote_from = "one";branch = "main";}`, 4, "promotions only"},
		{`environment "two" {;build { command = ["x"] };}`, 4, `"build"`},
		{`environment "two" {;deploy {;targtes = "a";};}`, 5, `"targets"`},
		{`environment "two" {;deploy {;keep = 99;};}`, 5, "deploy.keep"},
		{`environment "two" {;deploy {;process "web" { run = null };};};deploy {;process "web" { run = ["x"] };}`, 5, "is missing"},
		{`deploy {;keep = 99;}`, 4, "deploy.keep"},
		{`environment "two" {};};app "shop-two" {`, 5, "defined twice"},
		{many.String(), 18, "at most 16 environments"},
	} {
		_, err := Parse("f", []byte(strings.ReplaceAll(`app "shop" {;environment "one" { keep_name = true };`+c.text+";}", ";", "\n")))
		if err == nil || !strings.HasPrefix(err.Error(), fmt.Sprint("f:", c.line)) || !strings.Contains(err.Error(), c.words) {
			t.Errorf("%+v: %v", c, err)
		}
	}
}
