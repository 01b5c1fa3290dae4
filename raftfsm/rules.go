package raftfsm

import (
	"fmt"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// The commands of rules.
const (
	TypeRulesApply Type = "rules.apply"
	TypeRulesAdopt Type = "rules.adopt" // a starling.RuleSet of another region, if it is later than this one's
)

const tableRules = "rules" // of one record

// RulesApply replaces all rules.
type RulesApply struct {
	Rules      []starling.Rule `json:"rules"`
	IfRevision *uint64         `json:"if_revision,omitempty"`
}

func (r reader) rules() *row[starling.RuleSet] {
	return get[starling.RuleSet](r, tableRules, byID, strKey(tableRules))
}

// Rules returns the rules in force; never nil.
func (r reader) Rules() *starling.RuleSet {
	if have := r.rules(); have != nil {
		return have.rec
	}
	return &starling.RuleSet{Rules: []starling.Rule{}}
}

func (t *tx) rulesApply(p *RulesApply) (Result, error) {
	old := t.Rules()
	if p.IfRevision != nil && *p.IfRevision != old.Revision {
		return Result{}, &starling.StaleError{
			Field: "If-Match", Detail: fmt.Sprintf("the rules are at revision %d, not %d", old.Revision, *p.IfRevision),
			Hint: "read them again and review what changed",
		}
	}
	stamp := starling.RulesStamp{At: t.now, Region: t.region}
	if !stamp.After(old.RulesStamp) { // another region's clock is ahead
		stamp.At = old.At.Add(time.Nanosecond)
	}
	return t.rulesAdopt(&starling.RuleSet{RulesStamp: stamp, Revision: old.Revision + 1, By: t.actor, Rules: p.Rules})
}

func (t *tx) rulesAdopt(set *starling.RuleSet) (Result, error) {
	if err := starling.CheckRules(set.Rules); err != nil || !set.After(t.Rules().RulesStamp) {
		return Result{}, err
	}
	put(t, tableRules, t.rules(), &row[starling.RuleSet]{rec: set, mod: t.index})
	t.emit(starling.Event{Type: starling.EventRulesApplied, Detail: fmt.Sprintf("revision %d, by %s in %s", set.Revision, set.By, set.Region)})
	return Result{}, nil
}

// offerRules returns the offer of access rules that every mirror batch includes. A region that was restored, or did
// not support rules when they were applied, can thus get them from any other.
func (v View) offerRules(index uint64) *starling.RulesOffer {
	r := v.rules()
	if r == nil {
		return nil
	}
	offer := &starling.RulesOffer{RulesStamp: r.rec.RulesStamp, Index: r.mod}
	if index == r.mod-1 {
		offer.Set = r.rec
	}
	return offer
}
