package inspectcmd

import (
	"testing"
	"time"
)

func TestParseSince(t *testing.T) {
	now := time.Date(2026, 12, 24, 18, 0, 0, 0, time.UTC)
	for _, text := range []string{"1d", "2026-12-23T19:00:00+01:00"} {
		if got, err := parseSince(text, now); err != nil || !got.Equal(now.AddDate(0, 0, -1)) {
			t.Errorf("%s: got %s, %v", text, got, err)
		}
	}
	if _, err := parseSince("yesterday", now); err == nil {
		t.Error("yesterday was accepted")
	}
}
