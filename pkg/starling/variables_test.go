package starling

import (
	"maps"
	"strings"
	"testing"
)

func TestVariables(t *testing.T) {
	node := &Node{Name: "m1", Region: "eu-west", Tags: map[string]string{"tier": "big"}}
	base := map[string]string{"PATH": "/bin", "PORT": "8080", "STARLING_REGION": "eu-west"}
	for name, tt := range map[string]struct {
		spec  DeploySpec
		want  map[string]string // beside base
		error string
	}{
		"none":                     {},
		"plain":                    {spec: DeploySpec{Env: map[string]string{"A": "1"}}, want: map[string]string{"A": "1"}},
		"over the machine's":       {spec: DeploySpec{Env: map[string]string{"PORT": "9"}}, want: map[string]string{"PORT": "9"}},
		"more of the same":         {spec: DeploySpec{Env: map[string]string{"PATH": "/opt:$PATH"}}, want: map[string]string{"PATH": "/opt:/bin"}},
		"of others":                {spec: DeploySpec{Env: map[string]string{"A": "${B}x", "B": "$STARLING_REGION:$PORT"}}, want: map[string]string{"A": "eu-west:8080x", "B": "eu-west:8080"}},
		"a dollar":                 {spec: DeploySpec{Env: map[string]string{"A": "$$B costs 5$, $1"}}, want: map[string]string{"A": "$B costs 5$, $1"}},
		"by region":                {spec: DeploySpec{Env: map[string]string{"A": "1"}, EnvFor: []EnvFor{{"region == eu-west", map[string]string{"A": "2"}}, {"region == us", map[string]string{"A": "3"}}}}, want: map[string]string{"A": "2"}},
		"the last block wins":      {spec: DeploySpec{EnvFor: []EnvFor{{"region == eu-west", map[string]string{"A": "2"}}, {"tier == big", map[string]string{"A": "3"}}}}, want: map[string]string{"A": "3"}},
		"not set":                  {spec: DeploySpec{Env: map[string]string{"A": "$PROT"}}, error: "$PROT is not set"},
		"in a circle":              {spec: DeploySpec{Env: map[string]string{"A": "$B", "B": "$A"}}, error: "refers to itself"},
		"a value is expanded once": {spec: DeploySpec{Env: map[string]string{"A": "$$PORT", "B": "$A"}}, want: map[string]string{"A": "$PORT", "B": "$PORT"}},
	} {
		t.Run(name, func(t *testing.T) {
			want := maps.Clone(base)
			maps.Copy(want, tt.want)
			got, err := tt.spec.Variables(node, base)
			if tt.error != "" {
				if err == nil || !strings.Contains(err.Error(), tt.error) {
					t.Errorf("error %v, want %q", err, tt.error)
				}
				return
			}
			if err != nil || !maps.Equal(got, want) {
				t.Errorf("%v, %v; want %v", got, err, want)
			}
			if len(base) != 3 {
				t.Error("the machine's variables were changed")
			}
		})
	}
}

func TestSurroundingsAreChecked(t *testing.T) {
	for want, change := range map[string]func(*DeploySpec){
		"must not start with a digit":        func(d *DeploySpec) { d.Env = map[string]string{"1A": "x"} },
		"are reserved":                       func(d *DeploySpec) { d.Env = map[string]string{"STARLING_APP": "x"} },
		"NUL byte":                           func(d *DeploySpec) { d.Env = map[string]string{"A": "x\x00"} },
		"131074 bytes":                       func(d *DeploySpec) { d.Env = map[string]string{"AB": strings.Repeat("x", MaxEnvBytes)} },
		"deploy.env_for.0.targets":           func(d *DeploySpec) { d.EnvFor = []EnvFor{{Targets: "region = eu"}} },
		"deploy.port: -1 is not between":     func(d *DeploySpec) { d.Port = -1 },
		"port 8080 is already used by admin": func(d *DeploySpec) { d.Port, d.Ports = 8080, map[string]int{"admin": 8080} },
		"lower-case letters, digits and _":   func(d *DeploySpec) { d.Ports = map[string]int{"Admin": 1} },
		"deploy.drain: 11m0s is not between": func(d *DeploySpec) { d.Drain = Duration(MaxDrain * 11 / 10) },
	} {
		a := App{Name: "web", Deploy: DeploySpec{Run: []string{"./web"}}}
		a.SetDefaults()
		change(&a.Deploy)
		if err := a.Validate(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("error %v, want %q", err, want)
		}
	}
}
