package bounds

import (
	"slices"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// Bounds on the ailments that a region sends to other regions in each response, about once a second.
const (
	MaxToldAilments    = 64 // those that affect the most machines are sent
	MaxToldSamples     = 3
	MaxToldReasonBytes = 240
)

// Ailments truncates the ailments exchanged between regions. Both sender and receiver apply it.
func Ailments(all []starling.Ailment, region string) []starling.Ailment {
	out := slices.Clone(all[:min(len(all), MaxToldAilments)])
	for i := range out {
		a := &out[i]
		a.Region, a.Machines, a.Targets = region, max(0, a.Machines), max(0, a.Targets)
		a.Samples = Samples(a.Samples[:min(len(a.Samples), MaxToldSamples)], region, MaxToldReasonBytes)
	}
	return out
}

// MaxToldWarnings bounds the warnings of each kind that a region sends to others. maxToldKinds bounds the number of kinds.
const (
	MaxToldWarnings = 8
	maxToldKinds    = 16
)

// Warnings truncates the warnings exchanged between regions. Both sender and receiver apply it. The limit is per
// kind, so that one kind cannot displace another.
func Warnings(all []starling.Warning, region string) []starling.Warning {
	var out []starling.Warning
	told := map[starling.WarningKind]int{}
	for _, w := range all {
		if w.Kind == starling.WarningJob || w.Kind == starling.WarningPush || w.Kind == starling.WarningNotification {
			continue // only counted, because they may name private apps
		}
		if n := told[w.Kind]; n == MaxToldWarnings || n == 0 && len(told) == maxToldKinds {
			continue
		}
		told[w.Kind]++
		out = append(out, starling.Warning{
			Kind: starling.WarningKind(starling.Clip(string(w.Kind), 63)), Region: region, Subject: starling.Clip(w.Subject, MaxToldReasonBytes),
			Text: starling.Clip(w.Text, 2*MaxToldReasonBytes), Hint: starling.Clip(w.Hint, 2*MaxToldReasonBytes),
		})
	}
	return out
}

// BrokenSamples truncates the samples exchanged between regions. Both sender and receiver apply it.
func BrokenSamples(all []starling.BrokenNode, region string) (out []starling.BrokenNode) {
	for _, n := range all[:min(len(all), starling.MaxListedBroken)] {
		out = append(out, starling.BrokenNode{
			Node: starling.Clip(n.Node, 63), Region: region, Role: starling.Role(starling.Clip(string(n.Role), 63)),
			Fault: starling.NodeFault(starling.Clip(string(n.Fault), 63)), Detail: starling.Clip(n.Detail, MaxToldReasonBytes),
		})
	}
	return out
}

// Bounds on link measurements. They limit metric labels and keep sums from overflowing.
const (
	MaxLinksPerRegion     = 64
	maxLinkRTTMS          = 60_000
	MaxLinkBytesPerSecond = 1 << 40
	maxLinkBytes          = 1 << 53
	maxLinkConnections    = 1 << 20
)

// Links validates the reported links into region to. It clamps values and drops links with a
// bad or repeated source. Rejecting the message instead would let a measurement block deployments.
func Links(links []starling.RegionLink, to string) []starling.RegionLink {
	var out []starling.RegionLink
	for _, l := range links[:min(len(links), MaxLinksPerRegion)] {
		repeated := slices.ContainsFunc(out, func(o starling.RegionLink) bool { return o.From == l.From })
		if repeated || l.From == to || starling.CheckName("from", l.From) != nil {
			continue
		}
		l.To = to
		l.RTTMS = min(max(l.RTTMS, 0), maxLinkRTTMS)
		l.Loss = min(max(l.Loss, 0), 1)
		l.BytesPerSecond = min(max(l.BytesPerSecond, 0), MaxLinkBytesPerSecond)
		l.Bytes = min(max(l.Bytes, 0), maxLinkBytes)
		l.Connections = min(max(l.Connections, 0), maxLinkConnections)
		out = append(out, l)
	}
	return out
}
