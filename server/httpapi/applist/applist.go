// Package applist searches, groups and pages the status of apps, for clients that show only a part of a long list.
package applist

import (
	"cmp"
	"slices"
	"strings"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// MaxLimit bounds a page.
const MaxLimit = 1000

// Query selects a page.
type Query struct {
	Search        string // in names, regions, commits and actors, ignoring case
	Show          string // the name of a group; empty: all
	Offset, Limit int    // a Limit of 0: all
}

type group struct {
	name string
	has  func(*starling.AppStatus) bool
}

// groups are in the order in which their apps are listed. An app's first group decides.
var groups = []group{
	{"unhealthy", unhealthy},
	{"waiting", waiting},
	{"deploying", func(a *starling.AppStatus) bool { return a.Next != nil && !waiting(a) }},
	{"failed", func(a *starling.AppStatus) bool { return a.Failed != nil }},
	{"attention", needsAttention}, // one absent machine puts all its apps here, so they must not hide the others
	{"all", func(*starling.AppStatus) bool { return true }},
}

func waiting(a *starling.AppStatus) bool {
	return a.Next != nil && (a.Next.Phase == starling.PhaseAwaitingApproval || a.Next.Paused || a.Next.Frozen != "")
}

func unhealthy(a *starling.AppStatus) bool {
	return a.Condition == starling.ConditionAiling || a.Condition == starling.ConditionDown || a.Condition == starling.ConditionMixed
}

// needsAttention reports whether the machines that answer are well, but some are unknown or run another release.
func needsAttention(a *starling.AppStatus) bool {
	if unhealthy(a) {
		return false
	}
	switch a.Condition {
	case starling.ConditionUpdating:
		return a.Next == nil && a.Census != nil && awaitsRepair(a.Census)
	case starling.ConditionUnknown:
		return false
	default:
		return a.Census != nil && !a.Census.Converged
	}
}

// ailingFirst puts an app that fails by itself before those that have lost their machines.
func ailingFirst(a, b *starling.AppStatus) int {
	rank := func(s *starling.AppStatus) int {
		if s.Condition == starling.ConditionAiling {
			return 0
		}
		return 1
	}
	return cmp.Compare(rank(a), rank(b))
}

func awaitsRepair(c *starling.AppCensus) bool {
	for _, r := range c.Regions {
		for _, g := range r.Others {
			if g.Reason == starling.CensusBroken {
				return true
			}
		}
	}
	return false
}

func searchedText(a *starling.AppStatus) string {
	words := []string{a.Name}
	if a.Environment != nil {
		words = append(words, a.Environment.Name)
	}
	for _, r := range a.Regions {
		words = append(words, r.Name)
	}
	for _, d := range []*starling.DeploymentBrief{a.Release, a.Next} {
		if d == nil {
			continue
		}
		if words = append(words, d.SHA, d.Ref, d.Branch, d.Image, d.Actor); d.Commit != nil {
			words = append(words, d.Commit.Subject, d.Commit.Author)
		}
		for _, digest := range []starling.Digest{d.ImageDigest, d.Artifact} {
			if !digest.IsZero() {
				words = append(words, digest.String())
			}
		}
	}
	return strings.ToLower(strings.Join(words, " "))
}

// Check refuses a query that selects no page.
func (q Query) Check() error {
	switch {
	case q.Limit < 0 || q.Limit > MaxLimit:
		return starling.Invalidf("page_size", "%d is not between 0 and %d", q.Limit, MaxLimit)
	case q.Offset < 0:
		return starling.Invalidf("offset", "%d is negative", q.Offset)
	case q.group() < 0:
		return starling.Invalidf("show", "%.40q: use all, unhealthy, waiting, deploying, failed or attention", q.Show)
	}
	return nil
}

func (q Query) group() int {
	return slices.IndexFunc(groups, func(g group) bool { return g.name == cmp.Or(q.Show, "all") })
}

// Page returns the apps that a checked query selects, and how many in each group match its search.
func (q Query) Page(apps []starling.AppStatus) (page []starling.AppStatus, totals map[string]int) {
	search, shown := strings.ToLower(strings.TrimSpace(q.Search)), groups[q.group()]
	ranked, totals := make([][]*starling.AppStatus, len(groups)), map[string]int{}
	for _, g := range groups {
		totals[g.name] = 0
	}
	for i := range apps {
		a, rank := &apps[i], len(groups)
		if search != "" && !strings.Contains(searchedText(a), search) {
			continue
		}
		for n, g := range groups {
			if g.has(a) {
				totals[g.name]++
				rank = min(rank, n)
			}
		}
		if shown.has(a) {
			ranked[rank] = append(ranked[rank], a)
		}
	}
	slices.SortStableFunc(ranked[0], ailingFirst)
	rest := slices.Concat(ranked...)[min(q.Offset, totals[shown.name]):]
	page = make([]starling.AppStatus, min(cmp.Or(q.Limit, len(rest)), len(rest)))
	for i := range page {
		page[i] = *rest[i]
		for _, g := range groups {
			if g.has(rest[i]) {
				page[i].Groups = append(page[i].Groups, g.name)
			}
		}
	}
	return page, totals
}
