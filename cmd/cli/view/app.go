package view

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// App shows an app's settings, grouped by the blocks of its file, and its releases.
func (s Style) App(app *starling.App, releases []*starling.Release) string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s: revision %d, home %s\n", s.Bold(app.Name), app.Revision, HomeText(app))
	fields := slices.DeleteFunc(starling.DiffSpecs(nil, app), func(f starling.FieldChange) bool { return !strings.Contains(f.Field, ".") })
	blockOf := func(f starling.FieldChange) string { return strings.SplitN(f.Field, ".", 2)[0] }
	order := []string{"source", "build", "deploy"}
	groups := groupBy(fields, blockOf)
	slices.SortStableFunc(groups, func(x, y []starling.FieldChange) int {
		return slices.Index(order, blockOf(x[0])) - slices.Index(order, blockOf(y[0]))
	})
	for _, group := range groups {
		block := blockOf(group[0])
		b.WriteString("\n" + s.Table(strings.ToUpper(block), func(row func(...any)) {
			for _, f := range group {
				row(strings.TrimPrefix(f.Field, block+"."), f.New)
			}
		}))
	}
	if len(releases) == 0 {
		return b.String() + "\nno releases yet\n"
	}
	return b.String() + "\n" + s.Releases(releases)
}

// Releases lists an app's releases. Only a terminal gets local times.
func (s Style) Releases(releases []*starling.Release) string {
	return s.Table("RELEASE\tARTIFACT\tSHA\tDEPLOYMENT\tSINCE", func(row func(...any)) {
		for _, r := range releases {
			row(r.Generation.Number(), r.Artifact.Short(), ShortSHA(r.SHA), r.Deployment, s.choose(r.At.Format(time.DateTime), r.At.Local().Format(time.DateTime)))
		}
	})
}
