package rpc

import (
	"bytes"
	"encoding/json"
	"reflect"
	"testing"
)

func FuzzDecodeSignedFeed(f *testing.F) {
	for _, rest := range []string{`YQ==","signature":"YQ==","chain":["YQ=="]}`, `YQ==","payload":"Yg=="}`, `\u0059Q=="}`, "YQ\n==\"}", `YQ=="e1}`, `YQ==`, `"}`} {
		f.Add([]byte(signedFeedStart + rest))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		var want SignedFeed
		got, err := DecodeSignedFeed(text)
		if wantErr := json.Unmarshal(text, &want); (err == nil) != (wantErr == nil) || err == nil && !reflect.DeepEqual(got, want) {
			t.Errorf("got %v, %v, want %v, %v", got, err, want, wantErr)
		}
	})
}

func TestFeedLogParsesOnlyChangedGoals(t *testing.T) {
	var log FeedLog
	decode := func(revisions map[string]uint64) *Feed {
		text := signedFeed(t, "s1", 1, revisions)
		signed, err := DecodeSignedFeed(text)
		if again, encodeErr := signed.Encode(); err != nil || encodeErr != nil || !bytes.Equal(again, text) {
			t.Fatalf("encoded again as %s: %v, %v", again, err, encodeErr)
		}
		log = log.read(t, text)
		want := Feed{Log: log}
		got, err := log.Feed()
		if err != nil || json.Unmarshal(signed.Payload, &want) != nil || !reflect.DeepEqual(got, &want) {
			t.Fatalf("got %+v, %v, want %+v", got, err, want)
		}
		return got
	}
	decode(nil)
	first, second := decode(map[string]uint64{"a": 1, "b": 1, "c": 1}), decode(map[string]uint64{"a": 1, "b": 2, "d": 1})
	if first.Goals[0] != second.Goals[0] || first.Goals[1].Revision != 1 {
		t.Error("an unchanged goal was parsed again, or a changed one was overwritten")
	}
}
