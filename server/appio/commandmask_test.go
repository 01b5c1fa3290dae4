package appio

import (
	"strings"
	"testing"
)

func TestMaskCommand(t *testing.T) {
	secrets := strings.NewReplacer("hush-hush", "***")
	for want, command := range map[string][]string{
		`rake db:migrate ""`:                      {"rake", "db:migrate", ""},
		`psql postgres://***@db/shop`:             {"psql", "postgres://app:hush-hush@db/shop"},
		`mysql --password *** --user ann`:         {"mysql", "--password", "typed", "--user", "ann"},
		`env API_KEY=*** ./sync`:                  {"env", "API_KEY=typed", "./sync"},
		`sh -c "login --token *** && echo\ndone"`: {"sh", "-c", "login --token 'two words' && echo\ndone"},
		`curl -H "Authorization: Bearer ***"`:     {"curl", "-H", "Authorization: Bearer typed"},
	} {
		if got := maskCommand(secrets, command); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
	if got := maskCommand(secrets, []string{strings.Repeat("x", maxAuditedCommandBytes+7)}); !strings.HasSuffix(got, "x [7 more bytes]") {
		t.Errorf("a long command ends in %q", got[len(got)-30:])
	}
}
