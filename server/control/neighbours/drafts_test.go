package neighbours

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func draft(lease uint64, pages int) rpc.BuildDraft {
	return rpc.BuildDraft{Deployment: "d1", Lease: lease, Head: starling.Digest{1}, Pages: pages}
}

// tellDrafts passes on a batch of the region "eu", and reports whether it has changed anything.
func tellDrafts(d *Directories, at time.Time, drafts ...rpc.BuildDraft) (news bool) {
	before := d.At()
	d.Learn(rpc.MirrorBatch{Directory: rpc.Directory{Region: "eu"}, Drafts: drafts}, at)
	return d.At() != before
}

func TestADraftOnlyAdvances(t *testing.T) {
	const lease, pages = 5, 3
	for name, c := range map[string]struct {
		next     rpc.BuildDraft
		replaces bool
	}{
		"the same again":     {draft(lease, pages), false},
		"more pages":         {draft(lease, pages+1), true},
		"fewer pages":        {draft(lease, pages-1), false},
		"a later attempt":    {draft(lease+1, 1), true},
		"an earlier attempt": {draft(lease-1, pages+1), false},
	} {
		d, want := NewDirectories(), draft(lease, pages)
		if tellDrafts(d, start, want); c.replaces {
			want = c.next
		}
		if news := tellDrafts(d, start, c.next); news != c.replaces || !slices.Equal(d.Drafts()["eu"], []rpc.BuildDraft{want}) {
			t.Errorf("%s: news: %t, drafts: %v", name, news, d.Drafts())
		}
	}
}

func TestDraftsOfOtherRegionsAreBounded(t *testing.T) {
	named := func(id string) rpc.BuildDraft { return rpc.BuildDraft{Deployment: id, Draft: draft(1, 1).Draft} }
	var many []rpc.BuildDraft
	for i := range 257 {
		many = append(many, named(fmt.Sprint(i)))
	}
	for name, c := range map[string]struct {
		told []rpc.BuildDraft
		kept int
	}{
		"at the limits":   {[]rpc.BuildDraft{named(strings.Repeat("x", 64)), draft(1, 4096)}, 2},
		"beyond them":     {[]rpc.BuildDraft{named(strings.Repeat("x", 65)), draft(1, 4097)}, 0},
		"no page or head": {[]rpc.BuildDraft{draft(1, 0), {Deployment: "d2", Pages: 1}}, 0},
		"too many":        {many, 256},
	} {
		d := NewDirectories()
		if tellDrafts(d, start, c.told...); len(d.Drafts()["eu"]) != c.kept {
			t.Errorf("%s: %d drafts, want %d", name, len(d.Drafts()["eu"]), c.kept)
		}
	}
}

func TestAnOmittedDraftIsKeptForThirtySeconds(t *testing.T) {
	d := NewDirectories()
	tellDrafts(d, start, draft(5, 1))
	if news := tellDrafts(d, start.Add(30*time.Second)); news || len(d.Drafts()) != 1 {
		t.Errorf("after 30 s, news: %t, drafts: %v", news, d.Drafts())
	}
	if news := tellDrafts(d, start.Add(30*time.Second+1)); !news || len(d.Drafts()) > 0 {
		t.Errorf("later, news: %t, drafts: %v", news, d.Drafts())
	}
}
