package rpc

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// FeedChanges turns an older feed into a newer one, byte for byte. The server's signatures of the whole feed
// therefore cover the changes, any member can compute them, and the result can be passed on as a whole.
type FeedChanges struct {
	Rest    json.RawMessage            `json:"rest"`            // the payload with an empty list of goals
	Goals   map[string]json.RawMessage `json:"goals,omitempty"` // added or changed, by app
	Removed []string                   `json:"removed,omitempty"`
	FeedSignatures
}

var errOtherBase = fmt.Errorf("goal changes do not match the current goals: %w", starling.ErrCorrupt)

// Since returns what a caller with an older feed lacks, or nil if it needs the whole feed.
func (l FeedLog) Since(have FeedCursor) *FeedChanges {
	if !have.Changes || l.Empty() || have.Index < l.oldest {
		return nil
	}
	c := &FeedChanges{Rest: l.rest, Goals: map[string]json.RawMessage{}, FeedSignatures: l.FeedSignatures}
	if have.Chain == l.ChainTag() {
		c.Chain = nil
	}
	for _, g := range l.goals {
		if g.index > have.Index {
			c.Goals[g.app] = g.text
		}
	}
	for app, index := range l.removed {
		if index > have.Index {
			c.Removed = append(c.Removed, app)
		}
	}
	return c
}

// Apply returns the log that results from a series of changes, of which there must be at least one. The caller must
// verify its signature. ErrCorrupt: the changes do not fit this log's feed.
func (l FeedLog) Apply(series ...*FeedChanges) (FeedLog, error) {
	edits, chain, last := map[string]json.RawMessage{}, l.Chain, series[len(series)-1]
	for _, c := range series {
		for _, app := range c.Removed {
			edits[app] = nil
		}
		if maps.Copy(edits, c.Goals); c.Chain != nil {
			chain = c.Chain
		}
	}
	goals, ok := editGoals(l.goals, edits)
	if _, tail, _ := cutAtGoals(last.Rest); !ok || !bytes.HasPrefix(tail, []byte("]")) {
		return FeedLog{}, errOtherBase
	}
	next, err := l.next(last.Rest, goals)
	if err != nil {
		return FeedLog{}, err
	}
	next.FeedSignatures = last.FeedSignatures
	if next.Chain = chain; !next.matchesDigest() {
		return FeedLog{}, errOtherBase
	}
	return next, nil
}

// matchesDigest checks the digest of the signature that is cheaper to verify.
func (l FeedLog) matchesDigest() bool {
	if l.ListSignature != nil {
		return l.HashList() == l.ListDigest
	}
	return starling.DigestOf(l.Payload()) == l.Digest
}

// editGoals returns a copy of old with the goals of some apps replaced, or removed if their text is nil.
func editGoals(old []*loggedGoal, edits map[string]json.RawMessage) (goals []*loggedGoal, ok bool) {
	goals = make([]*loggedGoal, 0, len(old)+len(edits))
	for _, app := range slices.Sorted(maps.Keys(edits)) {
		text := edits[app]
		at, found := findGoal(old, app)
		if found && bytes.Equal(old[at].text, text) {
			continue
		}
		if goals, old = append(goals, old[:at]...), old[at:]; found {
			old = old[1:]
		}
		if text == nil {
			continue
		}
		if named, ok := appOfGoal(text); !ok || named != app {
			return nil, false
		}
		goals = append(goals, newLoggedGoal(app, text))
	}
	return append(goals, old...), true
}

// After returns the changes from base, or nil if either log is Empty. Unlike Since, it does not rely on indexes.
func (l FeedLog) After(base FeedLog) *FeedChanges {
	c := l.Since(FeedCursor{Index: math.MaxUint64, Changes: !base.Empty(), Chain: base.ChainTag()})
	if c != nil {
		diffGoals(base.goals, l.goals, func(g *loggedGoal) {
			if _, replaced := findGoal(l.goals, g.app); !replaced {
				c.Removed = append(c.Removed, g.app)
			}
		}, func(g *loggedGoal) { c.Goals[g.app] = g.text })
	}
	return c
}

// Outline is like Feed, but for a machine, which runs few of the apps. It leaves out the goals' environment variables, which take most
// of their memory and of the garbage collector's time. Complete restores them. Logs that are derived from each other must
// all use the same one of Feed and Outline.
func (l FeedLog) Outline() (*Feed, error) {
	return l.parse(func(g *starling.Goal) {
		for ; g != nil; g = g.Baseline {
			g.Deploy.Env = nil
		}
	})
}

// Complete returns a goal from Outline with its environment variables.
func (l FeedLog) Complete(outline *starling.Goal) (whole *starling.Goal, err error) {
	at, found := findGoal(l.goals, outline.App)
	if !found { // an Empty log is parsed whole
		return outline, nil
	}
	if whole = l.goals[at].whole.Load(); whole != nil {
		return whole, nil
	}
	if err := json.Unmarshal(l.goals[at].text, &whole); err != nil {
		return nil, err
	}
	l.goals[at].whole.Store(whole)
	return whole, nil
}
