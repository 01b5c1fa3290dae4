package accesscmd

import (
	"strings"
	"testing"

	"github.com/starlingdeploy/starling/internal/testenv"
)

func TestMistakesInRules(t *testing.T) {
	for last, want := range map[string]string{
		`acts = ["delpoy"]`:      `r.hcl:4: rule "a": acts: "delpoy": use read`,
		`acts = ["approve"]`:     "not permitted for role deployer",
		`apps = []`:              "r.hcl:4: rule \"a\": apps: has 0 entries",
		`labels = {}`:            "labels: is empty",
		`labels = { team = "" }`: "use 1 to 63",
		`regions = ["*"]`:        "regions",
		`app = ["x"]`:            `Did you mean "apps"`,
		"}\nrule \"a\" {":        "r.hcl:5: rule \"a\": name: rule a already exists",
		"}\nrule \"b\" {":        "specify groups or people",
	} {
		_, err := parseRulesFile("r.hcl", []byte("rule \"a\" {\ngroups = [\"g\"]\nrole = \"deployer\"\n"+last+"\n}\n"))
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %s", last, err, want)
		}
	}
}

func TestSavedRulesFile(t *testing.T) {
	rules, err := parseRulesFile("f", testenv.AsPowerShellWrites("rule \"a\" {\ngroups = [007]\nrole = \"viewer\"\n}\n"))
	if err != nil || rules[0].Groups[0] != "007" {
		t.Errorf("%+v, %v", rules, err)
	}
}
