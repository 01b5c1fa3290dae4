package rpc

import (
	"fmt"
	"strings"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// HeaderProtocol is on every request of releases after 0.7.0. A caller without it runs 0.7.0 or an outdated release. Only
// the version in its gossip tags distinguishes these.
const HeaderProtocol = "X-Starling-Protocol"

// protocol is the value of HeaderProtocol.
const protocol = "1"

// oldestMinor is the minor version of the oldest release that may run beside this one.
const oldestMinor = 7

// ErrOutdated refuses a node that is older than the previous release. It is an ErrUnavailable, on which every release keeps
// its apps running and asks again.
var ErrOutdated = fmt.Errorf("%w: its release cannot work beside this one: upgrade it to 0.7.0 first", starling.ErrUnavailable)

// Outdated reports whether a version is known to be older than the previous release.
func Outdated(version string) bool { return isBelow(version, oldestMinor) }

// NotAfterPrevious reports whether a version is known to be the previous release, or older.
func NotAfterPrevious(version string) bool { return isBelow(version, oldestMinor+1) }

func isBelow(version string, minor int) bool {
	var own int
	_, err := fmt.Sscanf(strings.TrimPrefix(version, "v"), "0.%d.", &own)
	return err == nil && own < minor
}

// AnnouncedVersion interprets a node's TagVersion. A node omits that tag if its release predates it, or if its own tags
// leave no room.
func AnnouncedVersion(n *starling.Node, tag string) string {
	const leavesRoomBytes = 200
	if tag != "" {
		return tag
	}
	size := len(n.Zone) + len(n.Rack)
	for key, value := range n.Tags {
		size += len(key) + len(value) + 3 // with a prefix and two lengths
	}
	if size > leavesRoomBytes {
		return ""
	}
	return "0.3.0-or-older"
}

// RouteDescription reads the version from the OpenAPI document of a server, which has it in every release.
var RouteDescription = Route[None, Description]{Pattern: "GET /openapi.json"}

// Description is the part of an OpenAPI document that names the program's version.
type Description struct {
	Info struct {
		Version string `json:"version"`
	} `json:"info"`
}
