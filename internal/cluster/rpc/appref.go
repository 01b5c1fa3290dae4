package rpc

import (
	"cmp"
	"fmt"
	"net/url"
	"strconv"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// AppRef identifies one of the apps that have had the same name. Zero fields are unknown, and match any app.
type AppRef struct {
	ID         string
	FirstHome  string              // decides if an ID is missing
	Ordinal    int64               // see starling.App.Ordinal
	Generation starling.Generation // of one of its goals
	Deleted    starling.Generation // older goals belong to earlier apps
}

// RefOf returns a reference to a goal's app.
func RefOf(g *starling.Goal) AppRef {
	return AppRef{ID: g.Lineage.AppID, FirstHome: g.FirstHome(), Ordinal: g.Lineage.Ordinal, Generation: g.Generation, Deleted: g.Lineage.Deleted}
}

// Follows reports whether a generation belongs to an earlier app of the same name.
func (a AppRef) Follows(g starling.Generation) bool { return !g.IsZero() && g.Compare(a.Deleted) < 0 }

// Differs reports whether two references are known to mean different apps.
func (a AppRef) Differs(b AppRef) bool {
	if a.ID != "" && b.ID != "" {
		return a.ID != b.ID
	}
	if a.FirstHome != "" && b.FirstHome != "" && a.FirstHome != b.FirstHome || a.ID == "" && a.Ordinal != 0 && a.Ordinal < b.Ordinal {
		return true
	}
	return a.Follows(b.Generation) || b.Follows(a.Generation)
}

// AddTo adds the reference to a request for a machine.
func (a AppRef) AddTo(q url.Values) {
	q.Set("app_id", a.ID)
	q.Set("app_first_home", a.FirstHome)
	q.Set("app_ordinal", strconv.FormatInt(a.Ordinal, 10))
	q.Set("app_generation", a.Generation.String())
	q.Set("app_deleted", a.Deleted.String())
}

// ParseAppRef reads what AddTo has added, if anything.
func ParseAppRef(q url.Values) (AppRef, error) {
	a := AppRef{ID: q.Get("app_id"), FirstHome: q.Get("app_first_home")}
	var err error
	if a.Ordinal, err = strconv.ParseInt(cmp.Or(q.Get("app_ordinal"), "0"), 10, 64); err != nil {
		return AppRef{}, starling.Invalidf("app_ordinal", "%.40q is not a number", q.Get("app_ordinal"))
	}
	for name, g := range map[string]*starling.Generation{"app_generation": &a.Generation, "app_deleted": &a.Deleted} {
		if !q.Has(name) {
			continue
		}
		if _, err := fmt.Sscanf(q.Get(name), "%d.%d", &g.Epoch, &g.Sequence); err != nil {
			return AppRef{}, starling.Invalidf(name, "%.40q is not a generation: %v", q.Get(name), err)
		}
	}
	return a, nil
}
