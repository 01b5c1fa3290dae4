package bench

import (
	"encoding/json"
	"testing"

	"github.com/starlingdeploy/starling/bench/api"
	"github.com/starlingdeploy/starling/bench/distribute"
	"github.com/starlingdeploy/starling/bench/packing"
)

// The names that other programs rely on.
func TestResultNames(t *testing.T) {
	for _, c := range []struct {
		result any
		names  []string
	}{
		{api.SubmitResult{}, []string{"ack_ms"}},
		{packing.ChunkResult{}, []string{"mb_per_s"}},
		{distribute.SwarmResult{}, []string{"machines", "bytes", "rate_mbit", "last_s", "median_s", "cpu_s_per_gb", "cache_copies", "rss_mb_max"}},
		{api.QueueResult{}, []string{"results"}},
		{api.QueuePoint{PostgresCycles: new(float64)}, []string{"clients", "cycles_per_s", "postgres_cycles_per_s"}},
	} {
		b, err := json.Marshal(c.result)
		if err != nil {
			t.Fatal(err)
		}
		var fields map[string]any
		if err := json.Unmarshal(b, &fields); err != nil {
			t.Fatal(err)
		}
		for _, name := range c.names {
			if _, ok := fields[name]; !ok {
				t.Errorf("%T has no %s", c.result, name)
			}
		}
	}
}
