package starling

import "slices"

// hookBlock is the part that the hooks of machines, regions and deployments have in common.
type hookBlock struct {
	prefix    string // of its hooks' names
	pre, post *[]string
	skip      []string
}

func (h *Hooks) blocks() []hookBlock {
	out := []hookBlock{{"", &h.Pre, &h.Post, h.SkipOnRollback}}
	if o := h.Region; o != nil {
		out = append(out, hookBlock{"region.", &o.Pre, &o.Post, o.SkipOnRollback})
	}
	if o := h.Deployment; o != nil {
		out = append(out, hookBlock{"deployment.", &o.Pre, &o.Post, o.SkipOnRollback})
	}
	return out
}

// SkippedOnRollback names the hooks that skip_on_rollback lists, as in "pre" or "deployment.post".
func (h *Hooks) SkippedOnRollback() []string {
	var names []string
	for _, b := range h.blocks() {
		for _, when := range b.skip {
			names = append(names, b.prefix+when)
		}
	}
	return names
}

// ForRollback returns the hooks that a rollback to their release runs, and the names of the others.
// It skips all of them, or those listed by h or by current, the hooks of the app's present spec.
func (h *Hooks) ForRollback(current *Hooks, all bool) (kept Hooks, skipped []string) {
	kept = *h
	once := []**OnceHooks{&kept.Region, &kept.Deployment}
	for _, o := range once {
		if *o != nil {
			*o = new(**o)
		}
	}
	listed := slices.Concat(h.SkippedOnRollback(), current.SkippedOnRollback())
	skip := func(name string, command *[]string) {
		if len(*command) > 0 && (all || slices.Contains(listed, name)) {
			*command, skipped = nil, append(skipped, name)
		}
	}
	for _, b := range kept.blocks() {
		skip(b.prefix+"pre", b.pre)
		skip(b.prefix+"post", b.post)
	}
	skip("deregister", &kept.Deregister)
	skip("register", &kept.Register)
	for _, o := range once {
		if *o != nil && len((*o).Pre)+len((*o).Post) == 0 {
			*o = nil
		}
	}
	return kept, skipped
}

func (h *Hooks) validateSkips() error {
	for _, b := range h.blocks() {
		for i, when := range b.skip {
			if when != "pre" && when != "post" || slices.Contains(b.skip[:i], when) {
				return Invalidf("deploy.hooks."+b.prefix+"skip_on_rollback", `%.40q: list "pre", "post" or both, each once`, when)
			}
		}
	}
	return nil
}
