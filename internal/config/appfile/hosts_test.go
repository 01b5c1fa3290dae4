package appfile

import (
	"fmt"
	"strings"
	"testing"
)

func TestHosts(t *testing.T) {
	for body, want := range map[string]string{
		`deploy { hosts = ["a"] }`:      "[{a shop web}]",
		`deploy { hosts = ["a", "a"] }`: "listed twice",
		`deploy {; process "api" {; run = ["x"]; port = 80; hosts = ["a"]; }; }`:                             "[{a shop api}]",
		`deploy {; process "api" {; run = ["x"]; hosts = ["a"]; }; }`:                                        "needs a port",
		`deploy {; hosts = ["a"]; process "api" { run = ["x"] }; }`:                                          "no process is named web",
		`deploy { hosts = ["a"] }; environment "test" {}; environment "live" {}`:                             "environment test also has a",
		`deploy { hosts = ["a"] }; environment "test" {; deploy { hosts = ["b"] }; }; environment "live" {}`: "[{b shop-test web}][{a shop-live web}]",
	} {
		apps, err := Parse("starling.hcl", []byte(strings.ReplaceAll(`app "shop" {;`+body+";}", ";", "\n")))
		got := fmt.Sprint(err)
		for _, app := range apps {
			got += fmt.Sprint(app.Routes())
		}
		if !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", body, got, want)
		}
	}
}
