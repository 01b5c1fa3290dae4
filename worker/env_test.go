package worker

import (
	"maps"
	"testing"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestBuildExtendsPath(t *testing.T) {
	modes(t, func(t *testing.T, mode SandboxMode) {
		src := newRepo(t)
		job := jobFor(src.dir, src.commit("bin/tool", "#!/bin/sh\nmkdir out && touch out/x && echo \"other=$OTHER\""), "")
		job.App.Build.Command = []string{"tool"}
		job.App.Build.Env = map[string]string{"PATH": "bin:$PATH", "OTHER": "$PATH:$$"}
		newRig(t, mode).rebuild(t, job, "other=$PATH:$$")
	})
}

func TestPathLayers(t *testing.T) {
	path := func(value string) map[string]string { return map[string]string{"PATH": value} }
	w := Worker{box: &box{path: "/host"}}
	w.cfg.Env = path("/worker:$PATH")
	own := path("/own:${PATH}:$PATHS:$PATH")
	for base, image := range map[string]*imageRoot{"/host": nil, "/image": {env: path("/image")}} {
		var root *hookRoot
		if image != nil {
			root = &hookRoot{env: image.env}
		}
		ofHook, err := w.hookEnv(&rpc.HookJob{}, &starling.OnceHooks{Env: own}, root)
		noError(t, err)
		ofBuild := w.box.environment(&command{ws: workspace{image: image}, env: w.envWith(own)}, inSrc, inCache, inTmp, inHome)
		if want := "/own:/worker:" + base + ":$PATHS"; ofBuild["PATH"] != want || ofHook["PATH"] != want {
			t.Errorf("build %q, hook %q, want %q", ofBuild["PATH"], ofHook["PATH"], want)
		}
	}
}

func TestHookVariablesExpandSecrets(t *testing.T) {
	hooks := &starling.OnceHooks{Secrets: []string{"PW"}, Env: map[string]string{"URL": "$USER:$PW@$HOST", "USER": "admin", "TEXT": "pa$$word $HOST"}}
	got := expandSecrets(hooks, map[string]string{"PW": "a$$b", "HOST": "db"})
	if want := (map[string]string{"URL": "admin:a$$b@db", "USER": "admin", "TEXT": "pa$$word $HOST"}); !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
