package rpc

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func encode(t rapid.TB, v any) []byte {
	t.Helper()
	b, err := json.Marshal(v)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func overTheWire[T any](t rapid.TB, v T) (out T) {
	t.Helper()
	if err := json.Unmarshal(encode(t, v), &out); err != nil {
		t.Fatal(err)
	}
	return out
}

func (l FeedLog) read(t rapid.TB, signed json.RawMessage) FeedLog {
	t.Helper()
	next, err := l.Read(signed)
	if err != nil {
		t.Fatal(err)
	}
	return next
}

func (l FeedLog) encoded(t rapid.TB) json.RawMessage {
	t.Helper()
	signed, err := l.Encode()
	if err != nil {
		t.Fatal(err)
	}
	return signed
}

// signedFeed encodes goals of the given revisions. Their variables resemble the feed's own syntax.
func signedFeed(t rapid.TB, server string, index uint64, revisions map[string]uint64) json.RawMessage {
	feed := Feed{Index: index, Reign: server, Goals: []*starling.Goal{}}
	for _, app := range slices.Sorted(maps.Keys(revisions)) {
		env := map[string]string{"app": app, "goals": "\"goals\":[{\"app\":\"<&>\u2028\xff]"}
		feed.Goals = append(feed.Goals, &starling.Goal{App: app, Revision: revisions[app], Deploy: starling.DeploySpec{Env: env}})
	}
	return encode(t, SignedFeed{Payload: encode(t, feed), Signature: []byte(server), Chain: [][]byte{[]byte(server)}})
}

// Sender and receiver follow different servers and skip different states.
func TestChangesRebuildTheSignedFeed(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		goals := map[string]uint64{"a": 1, "a-b": 1, "a1": 1, "b": 1}
		apps := slices.Sorted(maps.Keys(goals))
		sender := FeedLog{}.read(t, signedFeed(t, "s1", 1, goals))
		receiver, have := FeedLog{}.read(t, signedFeed(t, "s2", 1, goals)), uint64(1)
		for index := uint64(2); index < 12; index++ {
			app := rapid.SampledFrom(apps).Draw(t, "app")
			_, existed := goals[app]
			goals[app] = index
			if rapid.Bool().Draw(t, "remove") {
				delete(goals, app)
			}
			if !existed || rapid.Bool().Draw(t, "sender sees it") {
				signed := signedFeed(t, "s1", index, goals)
				sender = sender.read(t, signed)
				got, err := receiver.Apply(overTheWire(t, sender.Since(FeedCursor{Index: have, Changes: true})))
				if err != nil || !bytes.Equal(got.encoded(t), signed) {
					t.Fatalf("from %d to %d: got %v, %v, want %s", have, index, got, err, signed)
				}
			}
			if rapid.Bool().Draw(t, "receiver sees it") {
				receiver, have = receiver.read(t, signedFeed(t, "s2", index, goals)), index
			}
		}
	})
}

func TestWhenTheWholeFeedIsNeeded(t *testing.T) {
	goals := map[string]uint64{}
	for i := range maxRemovedGoals + 1 {
		goals[fmt.Sprint("a", i)] = 1
	}
	log := FeedLog{}.read(t, signedFeed(t, "s1", 5, goals))
	have := FeedCursor{Index: 5, Changes: true}
	for name, changes := range map[string]*FeedChanges{
		"agent of an earlier release": log.Since(FeedCursor{Index: 5}),
		"older than the log":          log.Since(FeedCursor{Index: 4, Changes: true}),
		"too many removals":           log.read(t, signedFeed(t, "s1", 6, nil)).Since(have),
		"truncated payload":           log.read(t, encode(t, SignedFeed{Payload: []byte(`{"goals":[{"app":"a`)})).Since(have),
	} {
		if changes != nil {
			t.Errorf("%s: got changes", name)
		}
	}
	if _, err := (FeedLog{}).Apply(log.Since(have)); !errors.Is(err, starling.ErrCorrupt) {
		t.Errorf("wrong base: %v", err)
	}
}

func TestOnlyAKnownChainIsOmitted(t *testing.T) {
	signed := signedFeed(t, "s1", 2, nil)
	sender := FeedLog{}.read(t, signedFeed(t, "s1", 1, nil)).read(t, signed)
	for signer, certificates := range map[string]int{"s1": 0, "s2": 1} {
		receiver := FeedLog{}.read(t, signedFeed(t, signer, 1, nil))
		have, err := ParseFeedCursor(FeedCursor{Index: 1, Changes: true, Chain: receiver.ChainTag()}.query(0))
		if err != nil {
			t.Fatal(err)
		}
		changes := overTheWire(t, sender.Since(have))
		if got, err := receiver.Apply(changes); err != nil || !bytes.Equal(got.encoded(t), signed) || len(changes.Chain) != certificates {
			t.Errorf("after a feed of %s: %d certificates, %v, %v", signer, len(changes.Chain), got, err)
		}
	}
}
