package worker

import (
	"bytes"
	"fmt"
	"maps"
	"strings"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
)

// addSecrets gives a command the secrets that its spec names.
func addSecrets(env map[string]string, names []string, values rpc.SecretValues) error {
	for _, name := range names {
		value, ok := values[name]
		if !ok {
			return fmt.Errorf("the secret %s is not set, or the servers cannot decrypt it: set it with starling secret set", name)
		}
		if bytes.IndexByte(value, 0) >= 0 {
			return fmt.Errorf("the secret %s contains a NUL byte, which is not allowed in an environment variable", name)
		}
		env[name] = string(value)
	}
	return nil
}

// envWith returns the worker's variables and those of a build or hook, which win.
func (w *Worker) envWith(own map[string]string) map[string]string {
	env := make(map[string]string)
	maps.Copy(env, w.cfg.Env)
	overlayEnv(env, own)
	return env
}

// overlayEnv copies the variables of over into env. PATH may extend the value that it replaces; all else is literal.
func overlayEnv(env, over map[string]string) {
	inherited, inherits := env["PATH"]
	maps.Copy(env, over)
	if own, set := over["PATH"]; set && inherits {
		env["PATH"] = expandPath(own, inherited)
	}
}

// expandPath replaces the entry $PATH or ${PATH} of a search path. Repetitions are dropped, which bounds the result.
func expandPath(path, inherited string) string {
	var entries []string
	for entry := range strings.SplitSeq(path, ":") {
		if entry != "$PATH" && entry != "${PATH}" {
			entries = append(entries, entry)
		} else if inherited != "" {
			entries, inherited = append(entries, inherited), ""
		}
	}
	return strings.Join(entries, ":")
}
