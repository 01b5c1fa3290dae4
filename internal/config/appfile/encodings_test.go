package appfile

import (
	"reflect"
	"strings"
	"testing"

	"github.com/starlingdeploy/starling/internal/testenv"
)

func TestSavedAppFiles(t *testing.T) {
	t.Parallel()
	const clean = "app \"x\" {\nsource {\ngit = \"https://git.example/x\"\nbranch = \"main\"\n}\ndeploy {\nenv = { V = \"1.10\", M = \"010\", W = \"grün\" }\n#\n}\n}\n"
	const asJSON = `{"app": {"x": {"source": {"git": "https://git.example/x", "branch": "refs/heads/main"}, "deploy": {"env": {"V": 1.10, "M": "010", "W": "grün"}}}}}`
	with := func(pairs ...string) string { return strings.NewReplacer(pairs...).Replace(clean) }
	want, err := Parse("f", []byte(clean))
	if err != nil {
		t.Fatal(err)
	}
	for _, src := range [][]byte{testenv.AsPowerShellWrites(clean), testenv.AsPowerShellWrites(asJSON), []byte("\uFEFF" + asJSON), []byte(with(`"1.10"`, "1.10", `"010"`, "010", "#", "# gr\xfcn"))} {
		for _, name := range []string{"-", "x.json", "x.hcl", "X.HCL.txt"} {
			if got, err := Parse(name, src); err != nil || !reflect.DeepEqual(got, want) {
				t.Errorf("%s, %q: %+v, %v", name, src, got, err)
			}
		}
	}
	const slow = "health {\nexec = [\"true\"]\nhealthy_after = \"1m\"\n"
	for want, src := range map[string]string{
		`f:3: app "x": source.git: workers do not fetch over http://`: with("https", "HTTP"),
		`f:4: app "x": source.branch: "refs/tags/v1" is not a branch`: with("main", "refs/tags/v1"),
		`f:7,39: is not UTF-8`:           with("ü", "\xfc"),
		`f:7,21: key "V" is given twice`: with("M =", "V ="),
		`f:11: app "x" is defined twice`: clean + clean,
		`f:10: app "x": deploy.health.healthy_after: 1m0s must be less than the health check's`: with("#", slow+"}"),
		`f:10: app "x": deploy.health.healthy_after: 1m0s must be less than deploy.deadli`:      with("#", slow+"deadline = \"2m\"\n}\ndeadline = \"1m\""),
		`f:12: app "x": deploy.process.web.health.healthy_after:`:                               with("#", "process \"web\" {\nrun = [\"a\"]\n"+slow+"}\n}"),
		`f:11: app "x": deploy.strategy.freeze[0].to: 09:00 is the same as from`:                with("#", "strategy {\nfreeze \"a\" {\nfrom = \"09:00\"\nto = \"09:00\"\n}\n}"),
	} {
		if _, err := Parse("f", []byte(src)); err == nil || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("%v, want %s", err, want)
		}
	}
}
