package cli

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func printSummary(w io.Writer, d *starling.Deployment, verbose bool) error {
	words, phase := wordingOf(w), paletteOf(w).value(d.Phase)
	state := phase + " in " + ms(d.Timings.TotalMS)
	if !d.Phase.Terminal() {
		age := d.Timings.TotalMS
		if !d.CreatedAt.IsZero() { // the total is recorded at the end
			age = max(0, time.Since(d.CreatedAt).Milliseconds())
		}
		state = words.choose(phase+" in "+ms(age), "is "+phase+", submitted "+ms(age)+" ago")
	}
	var stages, transfers, overhead string
	if verbose {
		stages, overhead = ": "+stagesOf(d.Took()), overheadLine(d)
		transfers = fmt.Sprintf("; bytes: artifact %s, new %s, between regions %s, from caches %s, between machines %s, reused on disk %s",
			humanBytes(d.Bytes.Artifact), humanBytes(d.Bytes.New),
			humanBytes(d.Bytes.WAN), humanBytes(d.Bytes.CacheOut), humanBytes(d.Bytes.Peer), humanBytes(d.Bytes.Local))
	}
	machines := "  machines: " + words.choose(machinesText(&d.Machines), outcomeText(d)) + transfers + "\n"
	if words == forPeople && !verbose && !countsMachines(d) {
		machines = ""
	}
	_, err := fmt.Fprint(w, d.ID+" "+state+stages+"\n", machines,
		imageLine(d.Image, d.ImageDigest), overhead, rollbackLines(d, "  "), unreachableLine(d), verdictLines(d), words.choose("", lowTrafficAdvice(d)))
	if err == nil {
		err = printHooks(w, d)
	}
	if err == nil && d.Reason != "" {
		_, err = fmt.Fprintln(w, "  reason: "+indentReason(w, d.Reason))
	}
	if err == nil && verbose && d.Fence != nil {
		_, err = fmt.Fprintln(w, "  "+fenceText(d.Fence))
	}
	return err
}

// countsMachines is false for a deployment that has not got as far as its machines.
func countsMachines(d *starling.Deployment) bool {
	return d.Phase == starling.PhaseSucceeded || machinesText(&d.Machines) != machinesText(&starling.Counts{})
}

// failedBeforeSwitch reports whether the hook failed that must succeed before any machine switches.
func failedBeforeSwitch(d *starling.Deployment) bool {
	return slices.ContainsFunc(d.Hooks, func(h starling.HookRun) bool {
		return h.Scope == starling.HookDeployment && !h.Post && h.State == starling.HookFailed
	})
}

func lowTrafficAdvice(d *starling.Deployment) string {
	if untestedWavesLine(d) == "" || !strings.Contains(verdictLines(d), "too little traffic") {
		return ""
	}
	return "  a wave needs about 400 requests to pass, and more if some fail or are slow; raise traffic.patience to collect more\n"
}
