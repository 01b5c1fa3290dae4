package rpc

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"reflect"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/starlingdeploy/starling/internal/testenv/bubble"
)

func TestLargeFeedsAreEncodedAsByPackageJSON(t *testing.T) {
	signed, err := SignedFeed{Payload: make([]byte, LargeFeedBytes), Chain: [][]byte{{1}}}.Encode()
	if err != nil {
		t.Fatal(err)
	}
	for _, v := range []any{FeedResponse{Signed: signed, Cell: CellNews{Name: "c"}}, CellFeedResponse{Signed: signed}, CellFeedResponse{Signed: signed, Term: 1}} {
		want, wantErr := json.Marshal(v)
		parts, err := marshalParts(v)
		got := reflect.New(reflect.TypeOf(v))
		if err := errors.Join(wantErr, err, unmarshalResponse(want, got.Interface())); err != nil {
			t.Fatal(err)
		}
		if len(parts) != 3 || !bytes.Equal(slices.Concat(parts...), want) || !reflect.DeepEqual(got.Elem().Interface(), v) {
			t.Errorf("a %T differs", v)
		}
	}
}

func TestOnlyLargeFeedsTakeASlot(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		slots := make(FeedSlots, 1)
		request, finish := context.WithCancel(t.Context())
		take := func(ctx context.Context, size int, want bool) {
			t.Helper()
			if got := slots.Take(ctx, size); got != want {
				t.Errorf("got %v, want %v", got, want)
			}
		}
		take(request, LargeFeedBytes, true)
		take(t.Context(), LargeFeedBytes, false)
		take(t.Context(), LargeFeedBytes-1, true)
		finish()
		synctest.Wait()
		take(t.Context(), LargeFeedBytes, true)
		time.Sleep(feedSlotHeld)
		take(t.Context(), LargeFeedBytes, true)
	})
}
