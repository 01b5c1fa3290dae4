package worker

import (
	"maps"
	"strings"
)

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
