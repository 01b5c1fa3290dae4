package rpc

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"slices"
	"sync"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// Every machine handles a whole signed feed at each change of one goal. The functions here give the same results as
// encoding/json without scanning what has not changed, and use encoding/json for any unexpected layout.

const signedFeedStart = `{"payload":"`

// Encode returns the JSON of s.
func (s SignedFeed) Encode() (json.RawMessage, error) {
	rest, err := json.Marshal(SignedFeed{Payload: []byte{}, Signature: s.Signature, Chain: s.Chain})
	if err != nil {
		return nil, err
	}
	out := make([]byte, 0, len(rest)+base64.StdEncoding.EncodedLen(len(s.Payload)))
	out = base64.StdEncoding.AppendEncode(append(out, signedFeedStart...), s.Payload)
	return append(out, rest[len(signedFeedStart):]...), nil
}

// DecodeSignedFeed parses a SignedFeed. It does not verify the signature.
func DecodeSignedFeed(signed json.RawMessage) (SignedFeed, error) {
	if text, ok := bytes.CutPrefix(signed, []byte(signedFeedStart)); ok {
		text, rest, _ := bytes.Cut(text, []byte(`"`))
		payload, err := base64.StdEncoding.AppendDecode([]byte{}, text)
		plain := err == nil && base64.StdEncoding.EncodedLen(len(payload)) == len(text) // base64 skips line breaks
		s := SignedFeed{Payload: payload}
		if plain && json.Unmarshal(append([]byte(`{"":""`), rest...), &s) == nil {
			return s, nil
		}
	}
	var s SignedFeed
	err := json.Unmarshal(signed, &s)
	return s, err
}

// FeedDecoder parses successive feeds. A goal that has not changed since the previous feed is the same pointer, so
// goals must not be modified. The zero value is ready for concurrent use.
type FeedDecoder struct {
	mu    sync.Mutex
	goals map[string]decodedGoal // of the previous feed, by app
}

type decodedGoal struct {
	text json.RawMessage
	goal *starling.Goal
}

// Decode parses the verified payload of a SignedFeed.
func (d *FeedDecoder) Decode(payload []byte) (*Feed, error) {
	if feed, ok := d.decodeChanged(payload); ok {
		return feed, nil
	}
	feed := new(Feed)
	return feed, json.Unmarshal(payload, feed)
}

func (d *FeedDecoder) decodeChanged(payload []byte) (*Feed, bool) {
	head, text, ok := cutAtGoals(payload)
	if !ok {
		return nil, false
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	next, goals := make(map[string]decodedGoal, len(d.goals)), make([]*starling.Goal, 0, len(d.goals))
	for !bytes.HasPrefix(text, []byte("]")) {
		app, ok := appOfGoal(text)
		if !ok {
			return nil, false
		}
		g, known := d.goals[app]
		if !known || !bytes.HasPrefix(text, g.text) {
			g = decodedGoal{}
			if json.NewDecoder(bytes.NewReader(text)).Decode(&g.text) != nil || json.Unmarshal(g.text, &g.goal) != nil {
				return nil, false
			}
		}
		next[app], goals = g, append(goals, g.goal)
		text = bytes.TrimPrefix(text[len(g.text):], []byte(","))
	}
	var feed Feed
	if json.Unmarshal(slices.Concat(head, text), &feed) != nil || len(feed.Goals) > 0 {
		return nil, false
	}
	d.goals, feed.Goals = next, goals
	return &feed, true
}

// appOfGoal returns the app of the encoded goal at the start of text.
func appOfGoal(text []byte) (string, bool) {
	name, ok := bytes.CutPrefix(text, []byte(`{"app":"`))
	name, _, _ = bytes.Cut(name, []byte(`"`))
	return string(name), ok
}
