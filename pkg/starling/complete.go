package starling

import "slices"

// Complete fills what the user left out of a spec that is about to be applied. Unlike SetDefaults, it never runs on a
// stored spec or a log entry, so what it fills may differ between releases.
func (a *App) Complete() {
	if a.Deploy.Defaults > DefaultsStopFirst { // these all mean the same, but nodes of 0.7.0 agree only with the latest
		a.Deploy.Defaults = max(a.Deploy.Defaults, LatestDefaults)
	}
	stated := a.Deploy.Strategy
	if a.SetDefaults(); !a.Deploy.Upgrade {
		a.Deploy.protect(stated)
	}
	for _, hook := range []*OnceHooks{a.Deploy.Hooks.Region, a.Deploy.Hooks.Deployment} {
		if hook != nil {
			hook.complete(a.Deploy.Secrets)
		}
	}
}

// complete gives a hook the app's secrets, and keeps rollbacks from running a migration, whose tool may refuse a newer database.
func (o *OnceHooks) complete(secrets []string) {
	if o.Secrets == nil {
		for _, name := range secrets {
			if _, overridden := o.Env[name]; !overridden && !slices.Contains(o.Secrets, name) {
				o.Secrets = append(o.Secrets, name)
			}
		}
	}
	if o.SkipOnRollback == nil && len(o.Pre) > 0 {
		o.SkipOnRollback = []string{"pre"}
	}
}

// WithoutEmptyLists returns the hooks as servers of level 9 store them, which do not tell an empty list from none.
// Specs must be compared in this form, or servers would disagree.
func (h Hooks) WithoutEmptyLists() Hooks {
	for _, hook := range []**OnceHooks{&h.Region, &h.Deployment} {
		if *hook != nil {
			o := **hook
			o.Secrets, o.SkipOnRollback = append([]string(nil), o.Secrets...), append([]string(nil), o.SkipOnRollback...)
			*hook = &o
		}
	}
	return h
}
