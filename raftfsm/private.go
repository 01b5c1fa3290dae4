package raftfsm

import "github.com/starlingdeploy/starling/pkg/starling"

// privateRules returns the names of the rules that make an app private.
func (v View) privateRules(a *starling.App) (names []string) {
	for _, r := range v.Rules().Rules {
		if r.Private && r.Selects(a.Name, a.Labels) {
			names = append(names, r.Name)
		}
	}
	return names
}

// PrivacyKey identifies a private app together with the rules that make it private. It is empty for other apps. A region
// with another key has missed a change, and cannot decide who may read what this region knows of the app.
func (v View) PrivacyKey(name string) string {
	a, ok := v.App(name)
	if !ok {
		return ""
	}
	rules := v.privateRules(a)
	if len(rules) == 0 {
		return ""
	}
	key := newKey().uint(uint64(a.Ordinal()))
	for _, rule := range rules {
		key = key.str(rule)
	}
	return starling.DigestOf(key).Short()
}
