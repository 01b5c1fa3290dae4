package cells

import (
	"reflect"
	"slices"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
)

// appChanges counts how often the reports on each app have changed, so that a report invalidates only the counts of its
// own apps. It holds only apps that have been counted.
type appChanges map[string]uint64

func (c appChanges) of(app string) uint64 {
	n, known := c[app]
	if !known {
		c[app] = 0
	}
	return n
}

func (c appChanges) note(apps []string) {
	for _, app := range apps {
		if n, known := c[app]; known {
			c[app] = n + 1
		}
	}
}

// changedApps lists the apps that a relay's next report would change. e is nil before the first report, which concerns all apps anyway.
func (e *cellEntry) changedApps(next *rpc.CellReport) []string {
	if e == nil {
		return nil
	}
	changed := slices.Clone(next.Gone)
	for i := range next.Apps {
		if a := &next.Apps[i]; !reflect.DeepEqual(e.app(a.App), a) {
			changed = append(changed, a.App)
		}
	}
	if next.Base == 0 && (len(changed) > 0 || len(next.Apps) != len(e.Apps)) { // it may omit any
		for i := range e.Apps {
			changed = append(changed, e.Apps[i].App)
		}
	}
	return changed
}
