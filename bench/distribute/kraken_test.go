package distribute

import (
	"strings"
	"testing"
)

func TestKrakenNeedsABuiltCheckout(t *testing.T) {
	for want, c := range map[string]SwarmConfig{
		"must name a checkout": {Compare: []string{krakenShipped}},
		"own instructions":     {Compare: []string{krakenTuned}, Kraken: t.TempDir()},
		"one cache":            {Compare: []string{krakenTuned}, Kraken: t.TempDir(), Caches: 2},
	} {
		if err := c.Check(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestKrakenPieceSizes(t *testing.T) {
	for size, want := range map[int64]string{20e6: " 64KB", 500e6: " 1220KB", 10e9: " 4096KB"} {
		c := SwarmConfig{Bytes: size}
		if got := c.krakenSettings(krakenTuned, "tracker", "origin")["origin"]; !strings.Contains(got, want) {
			t.Errorf("%d bytes: want pieces of%s in\n%s", size, want, got)
		}
		if got := c.krakenSettings(krakenShipped, "tracker", "origin")["origin"]; strings.Contains(got, "piece_lengths") {
			t.Errorf("the shipped setting is tuned:\n%s", got)
		}
	}
}
