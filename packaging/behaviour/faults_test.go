//go:build linux

package behaviour

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/starlingdeploy/starling/internal/testenv"
)

// knownFaults are the differences from 0.3.0 to 0.4.0 that broke unchanged programs, by scenario.
var knownFaults = map[string][]string{
	"hosts": {
		"hosts/shared-operator-env.modes - first/etc/starling/operator.env -rw-r----- 0:2000",
		"hosts/shared-operator-env.modes + first/etc/starling/operator.env -rw-r----- 0:0",
	},
	"image": {
		"image/worker-hook.txt - writable /cache",
		"image/worker-hook.txt - XDG_CACHE_HOME=/cache",
	},
	"proxy": {
		"proxy/unhealthy.status - 200",
		"proxy/unhealthy.status + 503",
		"proxy/header-names.txt + x-request-CASE",
		"proxy/header-names.txt + x-response-CASE",
	},
	"interruptions": {
		"interruptions/stop-phases.txt + cancelled",
		"interruptions/stop-version.txt - held",
		"interruptions/stop-version.txt + one",
	},
	"commands": {
		"commands/app-releases.columns + RELEASE | ARTIFACT | SHA | SINCE | HELD BY | SHARE | BY REGION | ROLLBACK | FILES",
		"commands/node-list.columns + NAME | REGION | ZONE | RACK | ROLES | ADDRESS | ALIVE | CELL | STANDING | RUNS | PROBLEM | VERSION",
		"commands/node-list.stdout - r1-server-1 | r1 | a | k1 | server | 127.0.0.1:10242 | true |  |  |  |",
	},
}

// TestFindsKnownFaults shows that the scenarios observe enough, and that normalization does not hide these faults.
func TestFindsKnownFaults(t *testing.T) {
	needClusters(t)
	older, newer := release(t, "0.3.0"), release(t, "0.4.0")
	concurrently(t, slices.Sorted(maps.Keys(knownFaults)), func(t *testing.T, scenario string) {
		found := compare(recordBoth(t, scenario, older, newer))
		t.Logf("differences between 0.3.0 (-) and 0.4.0 (+):\n%s", strings.Join(found, "\n"))
		if missed := subtract(knownFaults[scenario], found); len(missed) > 0 {
			t.Errorf("not found:\n%s", strings.Join(missed, "\n"))
		}
	})
}

// brokenIn05 are the observations in which 0.5.0 broke programs for 0.4.0, by scenario.
var brokenIn05 = map[string][]string{
	"malformed": {
		"hung-process.txt", "request-space-in-path.txt", "request-second-host.txt", "request-non-ascii-name.txt",
		"response-bare-cr.txt", "response-float-length.txt", "response-empty-coding.txt",
	},
	"reuse": {
		"corrected-secret-push.txt", "database-up-push.txt", "marker-tag-current.txt", "marker-tag-plan.exit",
		"slow-host-current.txt", "slow-host-plan.exit", "unread-tag-current.txt", "unread-tag-plan.exit",
	},
	"traffic":      {"warms-up.txt", "adds-login.txt", "one-failed-visit.txt", "health-path-load.txt"},
	"pipelines":    {"all-cordoned.exit", "merged-apply.txt", "merged-plan.txt", "merged-push.txt", "workspace-digests.txt"},
	"provisioning": {"init-before-the-store.exit", "other-regions-machine.txt", "repeated-drain.exit"},
}

// TestRelease05FailsAgainst04 puts 0.5.0 in the place of today's code.
func TestRelease05FailsAgainst04(t *testing.T) {
	needClusters(t)
	older, newer := release(t, "0.4.0"), release(t, "0.5.0")
	concurrently(t, slices.Sorted(maps.Keys(brokenIn05)), func(t *testing.T, scenario string) {
		unlisted := subtract(compare(recordBoth(t, scenario, older, newer)), readAccepted(t, older.name, scenario))
		t.Logf("unexplained differences between 0.4.0 (-) and 0.5.0 (+):\n%s", strings.Join(unlisted, "\n"))
		for _, name := range brokenIn05[scenario] {
			if !slices.ContainsFunc(unlisted, func(line string) bool { return strings.HasPrefix(line, scenario+"/"+name+" ") }) {
				t.Errorf("%s shows no difference", name)
			}
		}
	})
}

func TestCompatRestoresRelease03(t *testing.T) {
	needClusters(t)
	older, today := release(t, "0.3.0"), subject{name: "today-compat", binary: testenv.Starling(t), compat: "0.3"}
	concurrently(t, slices.Sorted(maps.Keys(knownFaults)), func(t *testing.T, scenario string) {
		for _, difference := range compare(recordBoth(t, scenario, older, today)) {
			name, _, _ := strings.Cut(difference, " ")
			hadFault := slices.ContainsFunc(knownFaults[scenario], func(fault string) bool { return strings.HasPrefix(fault, name+" ") })
			if hadFault || strings.HasSuffix(name, ".columns") {
				t.Errorf("0.3.0 (-) and STARLING_COMPAT=0.3 (+) differ: %s", difference)
			} else {
				t.Logf("not restored: %s", difference)
			}
		}
	})
}
