package control

import (
	"slices"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

// inheritedDefaults returns the defaults of the release from which the region was upgraded, or 0 if that is 0.3.0
// or later. own is the region's record, which stores the first result permanently.
func (r *LeaderState) inheritedDefaults(own raftfsm.Region) starling.Defaults {
	switch {
	case own.Defaults != 0 || !r.Conf.UpgradedFromLevel4:
		return own.Defaults
	case slices.ContainsFunc(own.Nodes, func(n starling.Node) bool { return n.Tags[rpc.TagCertificates] != "" }): // 0.1.0 wrote no tags
		return 2 // as 0.7.0 records it, so that the decision is not made again
	}
	return starling.DefaultsStopFirst
}
