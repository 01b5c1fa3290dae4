package rpc

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// A whole feed can have many megabytes. The functions here give the same results as encoding/json without scanning
// what has not changed, and use encoding/json for any unexpected layout.

const signedFeedStart = `{"payload":"`

// Encode returns the JSON of s.
func (s SignedFeed) Encode() (json.RawMessage, error) {
	rest, err := json.Marshal(SignedFeed{Payload: []byte{}, Signature: s.Signature, Chain: s.Chain, ListSignature: s.ListSignature})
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

// Encode returns the log's SignedFeed in JSON.
func (l FeedLog) Encode() (json.RawMessage, error) {
	rest, err := SignedFeed{Signature: l.Signature, Chain: l.Chain, ListSignature: l.ListSignature}.Encode()
	if err != nil {
		return nil, err
	}
	out := bytes.NewBuffer(make([]byte, 0, len(rest)+base64.StdEncoding.EncodedLen(l.Size())))
	out.WriteString(signedFeedStart)
	payload := base64.NewEncoder(base64.StdEncoding, out)
	l.eachPart(func(part []byte) { _, _ = payload.Write(part) }) // Close returns any error
	err = payload.Close()
	return append(out.Bytes(), rest[len(signedFeedStart):]...), err
}

// Read returns the log after a SignedFeed. The caller must verify its signature. If the payload has an unexpected layout,
// the log is Empty, and whole feeds are exchanged. ErrCorrupt: it cannot be read.
func (l FeedLog) Read(signed json.RawMessage) (FeedLog, error) {
	s, err := DecodeSignedFeed(signed)
	if err != nil {
		return FeedLog{}, fmt.Errorf("%w: %w", starling.ErrCorrupt, err)
	}
	next := FeedLog{rest: s.Payload}
	if rest, goals, ok := l.split(s.Payload); ok {
		if next, err = l.next(rest, goals); err != nil {
			return FeedLog{}, err
		}
	}
	next.Signature, next.ListSignature, next.Chain = s.Signature, s.ListSignature, s.Chain
	next.Digest = starling.DigestOf(s.Payload)
	if s.ListSignature != nil {
		next.ListDigest = next.HashList()
	}
	return next, nil
}

// split separates a payload's goals from its rest, and reports whether they are a sorted list. It reuses those that l has.
func (l FeedLog) split(payload []byte) (rest json.RawMessage, goals []*loggedGoal, ok bool) {
	head, text, ok := cutAtGoals(payload)
	goals = make([]*loggedGoal, 0, len(l.goals))
	for ok && !bytes.HasPrefix(text, []byte("]")) {
		g := l.readGoal(text)
		if ok = g != nil && (len(goals) == 0 || goals[len(goals)-1].app < g.app); ok {
			goals, text = append(goals, g), bytes.TrimPrefix(text[len(g.text):], []byte(","))
		}
	}
	return slices.Concat(head, text), goals, ok
}

// readGoal returns the goal at the start of text, or nil.
func (l FeedLog) readGoal(text []byte) *loggedGoal {
	app, ok := appOfGoal(text)
	if at, found := findGoal(l.goals, app); found && bytes.HasPrefix(text, l.goals[at].text) {
		return l.goals[at]
	}
	var goal json.RawMessage
	if !ok || json.NewDecoder(bytes.NewReader(text)).Decode(&goal) != nil {
		return nil
	}
	return newLoggedGoal(app, goal)
}

// MaxSavedFeedBytes bounds a machine's saved feed, including its changes.
const MaxSavedFeedBytes = 2 * MaxListBytes

// ReadSavedFeed reads a SignedFeed that is followed by any number of FeedChanges. It ignores the first incomplete one and
// all after it, which a power cut or a copy during a write may leave. The caller must verify the signature.
func ReadSavedFeed(saved []byte) (FeedLog, error) {
	signed := json.RawMessage(saved[:bytes.IndexByte(saved, '}')+1]) // a decoder would make several copies
	values := json.NewDecoder(bytes.NewReader(saved[len(signed):]))
	var series []*FeedChanges
	for c := new(FeedChanges); values.Decode(c) == nil; c = new(FeedChanges) {
		series = append(series, c)
	}
	log, err := FeedLog{}.Read(signed)
	if err != nil || len(series) == 0 {
		return log, err
	}
	return log.Apply(series...)
}

// appOfGoal returns the app of the encoded goal at the start of text.
func appOfGoal(text []byte) (string, bool) {
	name, ok := bytes.CutPrefix(text, []byte(`{"app":"`))
	name, _, _ = bytes.Cut(name, []byte(`"`))
	return string(name), ok
}
