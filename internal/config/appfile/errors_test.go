package appfile

import (
	"reflect"
	"slices"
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

func TestMistakesInMetrics(t *testing.T) {
	const up = "query = \"up\"\n"
	for _, c := range [][2]string{
		{up, "has no threshold"},
		{up + "max_ratio = 2", "add $machines to its labels"},
		{"query = \"up{$machine}\"\nmax = 0", `"$machine" is not a known placeholder`},
		{up + "min = 2\nmax = 1", "nothing would pass"},
		{up + "max = 1\nmargin = 1", "only applies to a ratio"},
		{up + "max = 1\nwindow = \"1h\"", "deploy.deadline is 30m"},
		{up + "max = 1\ndelay = \"-1s\"", "delay: -1s is not between"},
		{up + "max = 1\nsource = \"http://prometheus.example\"", "metric.m.source"},
		{up + "max = 1\n}\nmetric \"m\" {\n" + up, "twice"},
	} {
		_, err := Parse("a.hcl", []byte("app \"a\" {\ndeploy {\nstrategy {\nmetric \"m\" {\n"+c[0]+"\n}\n}\n}\n}"))
		testenv.WantError(t, err, nil, c[1])
	}
}

func TestAppFileNamesSecrets(t *testing.T) {
	apps, err := Parse("app.hcl", []byte(`
app "hello" {
  source { git = "https://git.example/hello.git" }
  build {
    command = ["npm", "ci"]
    secrets = ["NPM_TOKEN"]
  }
  deploy {
    secrets      = ["DB_PASSWORD"]
    secret_files = ["tls.key"]
    env          = { DB_URL = "postgres://app:$DB_PASSWORD@db/app" }
    hooks {
      deployment {
        pre     = ["./migrate"]
        secrets = ["MIGRATOR"]
      }
    }
  }
}`))
	if err != nil || len(apps) != 1 {
		t.Fatal(err)
	}
	if d := &apps[0].Deploy; !slices.Equal(d.SecretNames(), []string{"DB_PASSWORD", "tls.key"}) || !slices.Equal(apps[0].WorkerSecretNames(), []string{"MIGRATOR", "NPM_TOKEN"}) {
		t.Errorf("%v, %v", d.SecretNames(), apps[0].WorkerSecretNames())
	}
}
