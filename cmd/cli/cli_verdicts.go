package cli

import (
	"fmt"
	"strings"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// verdictLines formats the metric verdicts of a deployment's waves.
func verdictLines(d *starling.Deployment) string {
	var b strings.Builder
	for _, v := range d.Verdicts {
		if text := d.VerdictText(v); !strings.HasSuffix(d.Reason, text) {
			fmt.Fprintf(&b, "  metric %s\n", oneLine(text))
		}
	}
	if w := d.IgnoreMetrics; w != nil {
		fmt.Fprintf(&b, "  metrics are ignored by %s: %s\n", w.By, oneLine(w.Reason))
	}
	return b.String() + untestedWavesLine(d)
}
