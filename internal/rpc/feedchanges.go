package rpc

import (
	"bytes"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// maxRemovedGoals bounds the tombstones of a FeedLog. Callers that missed more removals get the whole feed.
const maxRemovedGoals = 1024

// FeedChanges turns an older feed into a SignedFeed, byte for byte. The server's signature of the whole feed
// therefore covers the changes, any member can compute them, and the result can be passed on to agents
// that only understand whole feeds.
type FeedChanges struct {
	Rest      json.RawMessage            `json:"rest"`            // the payload with an empty list of goals
	Goals     map[string]json.RawMessage `json:"goals,omitempty"` // added or changed, by app
	Removed   []string                   `json:"removed,omitempty"`
	Digest    starling.Digest            `json:"digest"` // of the payload: distinguishes a wrong base from a bad signature
	Signature []byte                     `json:"signature"`
	Chain     [][]byte                   `json:"chain,omitempty"` // omitted if the cursor names the same
}

// FeedLog is a signed feed and the index at which each of its goals was first seen. Indexes are comparable between
// servers, so it can update a caller whose feed it never saw. It is immutable. The zero value holds no feed.
type FeedLog struct {
	common  FeedChanges // without Goals and Removed
	oldest  uint64      // lowest index that can be updated
	goals   map[string]loggedGoal
	removed map[string]uint64 // index of the removal, by app
}

type loggedGoal struct {
	text  json.RawMessage
	index uint64
}

// Empty reports whether the log holds no feed.
func (l FeedLog) Empty() bool { return l.goals == nil }

// ChainTag identifies the signer's certificates. It is empty if the log is. A collision would only fail the signature check.
func (l FeedLog) ChainTag() string {
	if l.Empty() {
		return ""
	}
	d := starling.DigestOf(slices.Concat(l.common.Chain...))
	return hex.EncodeToString(d[:8])
}

// Next returns the log after a newer SignedFeed. If that is not encoded as expected, the log is empty,
// and whole feeds are exchanged.
func (l FeedLog) Next(index uint64, signed json.RawMessage) FeedLog {
	s, err := DecodeSignedFeed(signed)
	if err != nil {
		return FeedLog{}
	}
	head, text, ok := cutAtGoals(s.Payload)
	if !ok {
		return FeedLog{}
	}
	next := FeedLog{oldest: l.oldest, goals: make(map[string]loggedGoal, len(l.goals)), removed: map[string]uint64{}}
	maps.Copy(next.removed, l.removed)
	for !bytes.HasPrefix(text, []byte("]")) {
		app, goal, ok := l.readGoal(text, index)
		if !ok {
			return FeedLog{}
		}
		next.goals[app] = goal
		delete(next.removed, app)
		text = bytes.TrimPrefix(text[len(goal.text):], []byte(","))
	}
	for app := range l.goals {
		if _, ok := next.goals[app]; !ok {
			next.removed[app] = index
		}
	}
	if l.Empty() || len(next.removed) > maxRemovedGoals {
		next.oldest, next.removed = index, nil
	}
	next.common = FeedChanges{Rest: slices.Concat(head, text), Digest: starling.DigestOf(s.Payload), Signature: s.Signature, Chain: s.Chain}
	return next
}

// cutAtGoals splits an encoded Feed after the bracket that opens its goals.
func cutAtGoals(payload []byte) (head, tail []byte, ok bool) {
	_, tail, ok = bytes.Cut(payload, []byte(`"goals":[`))
	return payload[:len(payload)-len(tail)], tail, ok
}

// readGoal returns the goal at the start of text. An unchanged goal is not parsed and keeps its index.
func (l FeedLog) readGoal(text []byte, index uint64) (app string, goal loggedGoal, ok bool) {
	if app, ok = appOfGoal(text); !ok {
		return "", goal, false
	}
	if old, ok := l.goals[app]; ok && bytes.HasPrefix(text, old.text) {
		return app, old, true
	}
	goal.index = index
	err := json.NewDecoder(bytes.NewReader(text)).Decode(&goal.text)
	return app, goal, err == nil
}

// Since returns what a caller with an older feed lacks, or nil if it needs the whole feed.
func (l FeedLog) Since(have FeedCursor) *FeedChanges {
	if !have.Changes || l.Empty() || have.Index < l.oldest {
		return nil
	}
	c := l.common
	if have.Chain == l.ChainTag() {
		c.Chain = nil
	}
	c.Goals = map[string]json.RawMessage{}
	for app, goal := range l.goals {
		if goal.index > have.Index {
			c.Goals[app] = goal.text
		}
	}
	for app, index := range l.removed {
		if index > have.Index {
			c.Removed = append(c.Removed, app)
		}
	}
	return &c
}

// Apply returns the SignedFeed that results from c. The caller must verify its signature.
// ErrCorrupt: the changes do not fit this log's feed.
func (l FeedLog) Apply(c *FeedChanges) (json.RawMessage, error) {
	goals := make(map[string]json.RawMessage, len(l.goals))
	for app, goal := range l.goals {
		goals[app] = goal.text
	}
	for _, app := range c.Removed {
		delete(goals, app)
	}
	maps.Copy(goals, c.Goals)
	texts := make([][]byte, 0, len(goals))
	for _, app := range slices.Sorted(maps.Keys(goals)) {
		texts = append(texts, goals[app])
	}
	head, tail, ok := cutAtGoals(c.Rest)
	payload := slices.Concat(head, bytes.Join(texts, []byte(",")), tail)
	if !ok || starling.DigestOf(payload) != c.Digest {
		return nil, fmt.Errorf("goal changes do not match the current goals: %w", starling.ErrCorrupt)
	}
	chain := c.Chain
	if chain == nil {
		chain = l.common.Chain
	}
	return SignedFeed{Payload: payload, Signature: c.Signature, Chain: chain}.Encode()
}
