package view

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// WrittenWarning has one warning for each release.
func WrittenWarning(all []starling.WrittenFiles) string {
	var b strings.Builder
	byRelease := map[string][]starling.WrittenFiles{}
	for _, w := range all {
		byRelease[path.Base(w.Dir)] = append(byRelease[path.Base(w.Dir)], w)
	}
	for _, w := range all {
		if same := byRelease[path.Base(w.Dir)]; same != nil {
			b.WriteString(releaseWarning(w, same[1:]))
			delete(byRelease, path.Base(w.Dir))
		}
	}
	return b.String() + "  Store such files in $STARLING_DATA_DIR, which is kept across releases.\n"
}

func releaseWarning(w starling.WrittenFiles, others []starling.WrittenFiles) string {
	problem, advice := "the app has written files beside its code, which it loses at a deployment, and may lose at a crash or restart", "Copy them now."
	if w.Previous {
		problem, advice = "an earlier release left files beside its code, which the running one does not have", "Move them now: the next deployment may delete them, and a rollback moves them to aside/."
	}
	files, where := strings.Join(w.Paths, ", ")+AndMore(w.Count-len(w.Paths)), w.Region+"/"+w.Machine
	if w.Partial {
		files = "at least " + files
	}
	if len(others) > 0 {
		where += " (there are more on " + others[0].Region + "/" + others[0].Machine + AndMore(len(others)-1) + ")"
	}
	if slices.ContainsFunc(w.Paths, func(name string) bool { return strings.HasPrefix(name, "aside/") }) {
		files += " (a restart has moved those in aside/, so the app no longer sees them)"
	}
	return fmt.Sprintf("warning: %s: %s\n"+
		"  They remain below %s on %s until later deployments, even failed ones, or restarts replace them, or the app is deleted. %s\n",
		problem, OneLine(files), OneLine(w.Dir), where, advice)
}
