package worker

import (
	"maps"
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestHookVariablesExpandSecrets(t *testing.T) {
	hooks := &starling.OnceHooks{Secrets: []string{"PW"}, Env: map[string]string{"URL": "$USER:$PW@$HOST", "USER": "admin", "TEXT": "pa$$word $HOST"}}
	got := expandSecrets(hooks, map[string]string{"PW": "a$$b", "HOST": "db"})
	if want := (map[string]string{"URL": "admin:a$$b@db", "USER": "admin", "TEXT": "pa$$word $HOST"}); !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
