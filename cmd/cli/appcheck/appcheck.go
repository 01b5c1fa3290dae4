// Package appcheck finds settings of a valid app that will not do what they say. They are warnings, because existing app files
// must stay valid. Warnings name variables, but never quote their values, which may be passwords.
//
//   - rules.go: the table of rules. settings.go, availability.go and hooks.go: their conditions.
//   - zeros.go: zeros that select a default, which only the file's text shows.
package appcheck

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// subject is the app that the rules examine.
type subject struct {
	*starling.DeploySpec
	app     *starling.App
	parts   []starling.Part
	home    string
	regions []string // that take part; empty if unknown
	planned bool
}

// Warnings applies all rules to an app whose defaults are filled in. plan supplies the app's regions, and may be nil.
func Warnings(app *starling.App, plan *starling.Plan) []string {
	s := &subject{DeploySpec: &app.Deploy, app: app, parts: app.Deploy.Parts(), home: app.Home, planned: plan != nil}
	if plan != nil {
		s.home = cmp.Or(s.home, plan.Home)
		for _, r := range plan.Regions {
			s.regions = append(s.regions, r.Name)
		}
	}
	var out []string
	warn := func(prefix, format string, names []string) {
		if len(names) > 0 {
			slices.Sort(names)
			out = append(out, "app "+app.Name+": "+prefix+fmt.Sprintf(format, strings.Join(slices.Compact(names), ", ")))
		}
	}
	for _, r := range rules {
		if r.find != nil {
			warn("", r.format, r.find(s))
			continue
		}
		for _, scope := range []starling.HookScope{starling.HookDeployment, starling.HookRegion} {
			var names []string
			for _, h := range s.hookRuns(scope) {
				names = append(names, r.findInHook(h)...)
			}
			warn("the "+string(scope)+" hook ", r.format, names)
		}
	}
	return out
}

// when returns the names if the condition holds.
func when(condition bool, names ...string) []string {
	if !condition {
		return nil
	}
	return names
}

// keysWhere returns the names of the variables that match.
func keysWhere(env map[string]string, match func(name, value string) bool) (names []string) {
	for name, value := range env {
		if match(name, value) {
			names = append(names, name)
		}
	}
	return names
}

// references returns the variables that texts refer to.
func references(texts ...string) (names []string) {
	for _, text := range texts {
		starling.Expand(text, func(name string) (string, bool) {
			names = append(names, when(name != "", name)...)
			return "", true
		})
	}
	return names
}

func has(env map[string]string, name string) bool {
	_, ok := env[name]
	return ok
}
