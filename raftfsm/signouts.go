package raftfsm

import (
	"fmt"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// TypeSignOut ends the sessions that its starling.SessionChoice names.
const TypeSignOut Type = "session.end"

// MaxSignOutsPerRegion bounds sign-outs of single sessions and, separately, sign-outs of persons. So an operator can
// end a person's sessions however many users have signed out.
const MaxSignOutsPerRegion = 20_000

const (
	maxSignOutsPerActor = 500 // of single sessions, so that one actor cannot exhaust the region's limit

	tableSignOuts = "sign_outs"
	signOutKept   = starling.MaxSessionAge + time.Hour // by then the sessions have expired, even with clock skew
)

func signOutTables(s map[string]*tableSchema) {
	table(s, tableSignOuts, func(r *row[starling.SignOut]) []byte { return signOutKey(r.rec) },
		map[string]index[starling.SignOut]{byMod: modKey[starling.SignOut]})
}

func choiceKey(c starling.SessionChoice) []byte {
	return digKey(starling.DigestOf([]byte(c.ID + " " + c.Person)))
}

func signOutKey(o *starling.SignOut) []byte {
	return append(choiceKey(o.SessionChoice), strKey(o.Region)...)
}

// SignedOut reports whether any region is known to have ended a session.
func (v View) SignedOut(session *starling.Token) bool {
	for range scan[starling.SignOut](v.reader, tableSignOuts, byID, choiceKey(starling.SessionChoice{ID: session.ID})) {
		return true
	}
	for r := range scan[starling.SignOut](v.reader, tableSignOuts, byID, choiceKey(starling.SessionChoice{Person: session.Person.Name})) {
		if !session.CreatedAt.After(r.rec.At) {
			return true
		}
	}
	return false
}

func (t *tx) signOut(c *starling.SessionChoice) (Result, error) {
	if err := c.Check(); err != nil {
		return Result{}, err
	}
	t.pruneSignOuts()
	alike, own := 0, 0
	for r := range scan[starling.SignOut](t.reader, tableSignOuts, byID, nil) {
		if r.rec.Region == t.region && (r.rec.ID == "") == (c.ID == "") && r.rec.SessionChoice != *c {
			alike++
			if c.ID != "" && r.rec.By == t.actor {
				own++
			}
		}
	}
	if own >= maxSignOutsPerActor {
		return Result{}, fmt.Errorf("%w: %s has ended %d sessions within a week: an operator can end all of the person's sessions", starling.ErrConflict, t.actor, own)
	}
	if alike >= MaxSignOutsPerRegion {
		return Result{}, fmt.Errorf("%w: %d sign-outs within a week is the limit: end all of the person's sessions, or use another region", starling.ErrConflict, alike)
	}
	t.putSignOut(&starling.SignOut{SessionChoice: *c, Region: t.region, By: t.actor, At: t.now})
	t.emit(starling.Event{Type: starling.EventTokenRevoked, Detail: c.ID + c.Person})
	return Result{}, nil
}

func (t *tx) putSignOut(o *starling.SignOut) {
	old := get[starling.SignOut](t.reader, tableSignOuts, byID, signOutKey(o))
	if old == nil || !o.At.Before(old.rec.At) { // a restored region must not undo a later sign-out
		put(t, tableSignOuts, old, &row[starling.SignOut]{rec: o, mod: t.modOf(o.Region)})
	}
}

func (t *tx) pruneSignOuts() {
	for _, r := range collect(scan[starling.SignOut](t.reader, tableSignOuts, byID, nil)) {
		if t.now.Sub(r.rec.At) > signOutKept {
			drop(t, tableSignOuts, r)
		}
	}
}

func (t *tx) mirrorSignOuts(from string, all []*starling.SignOut) {
	if len(all) == 0 {
		return
	}
	for _, o := range all {
		if o != nil && o.Region == from && o.Check() == nil {
			t.putSignOut(o)
		}
	}
	t.pruneSignOuts()
}
