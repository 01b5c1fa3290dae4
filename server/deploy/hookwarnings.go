package deploy

import (
	"maps"
	"slices"
	"strings"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// hookWarnings warns if a hook on a worker is given a path in the machines' data directory. A migration would then
// create a temporary database there, and succeed.
func hookWarnings(spec *starling.DeploySpec) []string {
	for _, hooks := range []*starling.OnceHooks{spec.Hooks.Deployment, spec.Hooks.Region} {
		if hooks == nil {
			continue
		}
		env := map[string]string{}
		maps.Copy(env, spec.Env)
		maps.Copy(env, hooks.Env)
		texts := slices.Concat(hooks.Pre, hooks.Post, slices.Collect(maps.Values(env)))
		if slices.ContainsFunc(texts, func(text string) bool { return strings.Contains(text, "STARLING_DATA_DIR") }) {
			return []string{"deployment and region hooks run on a worker, which has no $STARLING_DATA_DIR: to migrate the data there, use deploy.hooks.pre, " +
				"which runs on each machine. If the hook needs no such path, override the variable in its env"}
		}
	}
	return nil
}
