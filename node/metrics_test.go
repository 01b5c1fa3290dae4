package node

import (
	"strings"
	"testing"
)

func TestMetricsListenOnlyWhereTheFileSays(t *testing.T) {
	for listen, good := range map[string]bool{"": true, "127.0.0.1:7474": true, "[::1]:7474": true, ":7474": false, "7474": false, "host:7474": false, "127.0.0.1:0": false} {
		var s settings
		err := (&Config{Metrics: &MetricsBlock{Listen: listen}}).readMetrics(&s)
		if good && (err != nil || s.metricsAddr != listen) || !good && (err == nil || !strings.Contains(err.Error(), "metrics.listen")) {
			t.Errorf("%q: listens on %q, %v", listen, s.metricsAddr, err)
		}
	}
}
