package proc

import (
	"strings"
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestVariablesOfAnAddress(t *testing.T) {
	env := Env{"PORT": "8080", "ADMIN_PORT": "", "STARLING_ZONE": "", "HOST": "127.0.0.1"}
	for _, c := range []struct{ address, want, err string }{
		{"http://$HOST:$PORT/", "http://127.0.0.1:8080/", ""},
		{"http://127.0.0.1:${PORT}/a?zone=$STARLING_ZONE", "http://127.0.0.1:8080/a?zone=", ""},
		{"http://127.0.0.1:$PROT/", "", "PROT is not set on this machine; did you mean PORT?"},
		{"127.0.0.1:$port", "", "port is not set on this machine; did you mean PORT?"},
		{"127.0.0.1:$DATABASE", "", "DATABASE is not set on this machine: set it under env in its agent file"},
		{"127.0.0.1:$X", "", "X is not set on this machine: set it under env"},
		{"127.0.0.1:$ADMIN_PORT", "", "ADMIN_PORT is empty on this machine"},
		{"http://127.0.0.1:${ADMIN_PORT}/", "", "ADMIN_PORT is empty on this machine"},
	} {
		got, err := env.Expand(c.address)
		if c.err == "" && (err != nil || got != c.want) || c.err != "" && (err == nil || !strings.Contains(err.Error(), c.err)) {
			t.Errorf("%s: %q, %v", c.address, got, err)
		}
	}
}

func TestVariablesThatAShellLacks(t *testing.T) {
	env := Env{"PORT": "8080", "HOME": "/"}
	for script, want := range map[string]string{
		`curl -fs http://127.0.0.1:$PROT/`:                    "PROT",
		`curl -fs "http://127.0.0.1:${PROT}/"`:                "PROT",
		`curl -fs http://127.0.0.1:$PORT/ && cd $PWD`:         "",
		`curl -fs http://127.0.0.1:${PROT:-80}/`:              "",
		`PROT=80; curl -fs http://127.0.0.1:$PROT/`:           "",
		`for f in a b; do test -e $f; done`:                   "",
		`[ -n "$DEBUG" ] || exit 0`:                           "",
		`. ./settings; curl $URL`:                             "",
		`ps | awk '{print $NF}'`:                              "",
		`x="$(ps | awk '{print $NF}')"; echo "$x"`:            "",
		"x=\"`ps | awk '{print $NF}'`\"; test \"$x\" = $MUCH": "MUCH",
		`echo "it's here"; ps | awk '{print $NF}'`:            "",
		"true # don't\nps | awk '{print $NF}'":                "",
		`echo \$NO $$ $1 $? ${#HOME}`:                         "",
		`a)`:                                                  "",
		`echo 'open`:                                          "",
	} {
		if got := env.lacks(script); got != want {
			t.Errorf("%s: %q, want %q", script, got, want)
		}
	}
	for _, c := range []struct {
		argv []string
		want string
	}{
		{[]string{"sh", "-c", "x"}, "x"}, {[]string{"/bin/bash", "-e", "-c", "x", "name"}, "x"}, {[]string{"bash", "-lc", "x"}, "x"},
		{[]string{"bash", "--norc", "x"}, ""}, {[]string{"sh", "file", "-c", "x"}, ""}, {[]string{"curl", "-c", "x"}, ""}, {[]string{"sh", "-c"}, ""}, {nil, ""},
	} {
		if got := starling.ShellScript(c.argv); got != c.want {
			t.Errorf("%q: %q", c.argv, got)
		}
	}
}

// What fails says which variable it may have lacked.
func TestFailuresExplainVariables(t *testing.T) {
	t.Parallel()
	env := Env{"PORT": "8080", "PATH": UsualPath}
	for _, c := range []struct {
		argv []string
		want string // empty: nothing of variables
	}{
		{[]string{"sh", "-c", "exit 3$PROT"}, "exit status 3; PROT is not set on this machine; did you mean PORT?"},
		{[]string{"sh", "-c", "exit 3"}, ""},
		{[]string{"expr", "$PORT", "+", "1"}, "$PORT was passed to it unexpanded: only a shell expands variables"},
		{[]string{"expr", "$COST", "+", "1"}, ""},
		{[]string{"$PORT/nowhere"}, "$PORT was passed to it unexpanded"},
	} {
		err := RunToEnd(t.Context(), "hook", Command{Argv: c.argv, Dir: t.TempDir(), Env: env.List()}, nil)
		if err == nil || !strings.Contains(err.Error(), c.want) || c.want == "" && (strings.Contains(err.Error(), "set on") || strings.Contains(err.Error(), "unexpanded")) {
			t.Errorf("%q: %v", c.argv, err)
		}
	}
}

func TestACommandThatChecksLacksAVariable(t *testing.T) {
	check := func(argv ...string) *starling.DeploySpec {
		return &starling.DeploySpec{Health: &starling.Health{Exec: argv}}
	}
	env := Env{"PORT": "8080"}
	if err := CheckVariables(check("sh", "-c", "curl -fs 127.0.0.1:$PROT"), env, false); err == nil || !strings.Contains(err.Error(), "did you mean PORT?; if it may be empty, write $${PROT:-} in") {
		t.Error(err)
	}
	if err := CheckVariables(check("sh", "-c", "curl -fs 127.0.0.1:$PORT"), env, false); err != nil {
		t.Error(err)
	}
}

func TestUnsetNamesInHooksAndCheckAddresses(t *testing.T) {
	argv := []string{"./tool", "$PROT"}
	for name, c := range map[string]struct {
		spec   starling.DeploySpec
		always bool
	}{
		"run":       {spec: starling.DeploySpec{Run: argv}},
		"pre-hook":  {spec: starling.DeploySpec{Hooks: starling.Hooks{Pre: argv}}},
		"post-hook": {spec: starling.DeploySpec{Hooks: starling.Hooks{Post: argv}}},
		"http":      {starling.DeploySpec{Health: &starling.Health{HTTP: "http://127.0.0.1:$PROT/"}}, true},
		"tcp":       {starling.DeploySpec{Health: &starling.Health{TCP: "127.0.0.1:$PROT"}}, true},
	} {
		for _, all := range []bool{false, true} {
			if err := CheckVariables(&c.spec, Env{"PORT": "8080"}, all); (err != nil) != (all || c.always) {
				t.Errorf("%s, commands checked: %t: %v", name, all, err)
			}
		}
	}
}
