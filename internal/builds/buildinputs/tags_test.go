package buildinputs

import (
	"strings"
	"testing"
)

func TestOnlyVersionsOutdateABuild(t *testing.T) {
	digest := func(names string) Tags {
		var tags []Tag
		for name := range strings.FieldsSeq(names) {
			tags = append(tags, Tag{Name: "refs/tags/" + name})
		}
		return DigestTags(tags)
	}
	before := digest("v1")
	for name, want := range map[string]bool{
		"v2": true, "1.4.0": true, "shop/v2": true, "shop-v2": true, "release-1.4": true,
		"release-42": true, "shop/Release_7": true, "20270102-1530": false, "deployed-release-7": false,
		"deployed-7": false, "production": false, "env2": false, "deploy/2027-01-01": false,
	} {
		now := digest("v1 " + name)
		if got := before.Outdated(now, false); got != want {
			t.Errorf("%s: %t", name, got)
		}
		if got := (Tags{All: before.All}).Outdated(now, false); got != want {
			t.Errorf("%s, for a build by 0.5.0: %t", name, got)
		}
		if !before.Outdated(now, true) {
			t.Errorf("%s does not count among all tags", name)
		}
		if (Tags{All: now.All}).Outdated(now, false) || now.Outdated(Tags{All: now.All}, false) {
			t.Errorf("%s: equal tags differ if 0.5.0 reports one side", name)
		}
	}
}
