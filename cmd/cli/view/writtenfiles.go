package view

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// WrittenWarning has one warning for each release.
func WrittenWarning(all []starling.WrittenFiles) string { return WrittenWarningBefore("", all) }

// WrittenWarningBefore is WrittenWarning for an app that is about to get an order. A deleted app cannot be cleaned.
func WrittenWarningBefore(order starling.Order, all []starling.WrittenFiles) string {
	var b strings.Builder
	byRelease := map[string][]starling.WrittenFiles{}
	for _, w := range all {
		byRelease[path.Base(w.Dir)] = append(byRelease[path.Base(w.Dir)], w)
	}
	for _, w := range all {
		if same := byRelease[path.Base(w.Dir)]; same != nil {
			b.WriteString(releaseWarning(w, same[1:], order == starling.OrderDelete))
			delete(byRelease, path.Base(w.Dir))
		}
	}
	if slices.ContainsFunc(all, func(w starling.WrittenFiles) bool { return w.Volumes }) {
		return b.String() + "  To keep such a VOLUME across releases, list its path in container.volumes.\n"
	}
	return b.String() + "  Store such files in $STARLING_DATA_DIR, which is kept across releases.\n"
}

func releaseWarning(w starling.WrittenFiles, others []starling.WrittenFiles, deleting bool) string {
	problem := "the app has written files beside its code, which it no longer sees after a deployment, and may not see after a crash or restart"
	if w.Volumes {
		problem = "the app has written to a VOLUME in which its image has files, and which each release therefore starts anew"
	} else if w.Previous {
		problem = "an earlier release left files beside its code, which the running one does not have"
	}
	files, where := strings.Join(w.Paths, ", ")+AndMore(w.Count-len(w.Paths)), w.Region+"/"+w.Machine
	if w.Partial {
		files = "at least " + files
	}
	if len(others) > 0 {
		where += " (there are more on " + others[0].Region + "/" + others[0].Machine + AndMore(len(others)-1) + ")"
	}
	if w.SetAside {
		until := "you run: starling app clean " + OneLine(path.Base(path.Dir(w.Dir)))
		if deleting {
			until = "you remove that directory"
		}
		return fmt.Sprintf("warning: removed releases had written files beside their code: %s\n  They are kept below %s on %s, until %s\n",
			OneLine(files), OneLine(w.Dir), where, until)
	}
	if slices.ContainsFunc(w.Paths, func(name string) bool { return strings.HasPrefix(name, "aside/") }) {
		files += " (a restart or rollback has moved those in aside/, so the app no longer sees them)"
	}
	return fmt.Sprintf("warning: %s: %s\n"+
		"  They remain below %s on %s until that release is removed, and are then set aside.\n",
		problem, OneLine(files), OneLine(w.Dir), where)
}
