package secrets

import (
	"maps"
	"slices"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

// missingValues lists the secrets that running releases use and the state lacks, as when a goal comes from a feed.
func missingValues(v raftfsm.View) (out []starling.RestoreChange) {
	for _, g := range v.Goals() {
		if g.Home != v.Region() || g.Deleted {
			continue
		}
		for _, name := range slices.Sorted(maps.Keys(g.Deploy.SecretVersions)) {
			if _, ok := v.Secret(g.App, name, g.Deploy.SecretVersions[name]); !ok && len(out) < starling.MaxRestoreChanges {
				out = append(out, starling.RestoreChange{
					Effect: starling.RestoreUnknown, Kind: "secret", Name: g.App + "/" + name,
					Detail: "the running release uses a value that is newer than the snapshot: unless another region has it, the app stays down after a reboot until you set it and deploy again",
				})
			}
		}
	}
	return out
}
