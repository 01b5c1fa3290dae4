package agent

import (
	"cmp"

	"github.com/starlingdeploy/starling/agent/appstate"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// CheckPorts refuses a Config.Ports that New would refuse.
func CheckPorts(ports string) error {
	_, _, err := parsePorts(cmp.Or(ports, DefaultPorts))
	return err
}

// SetLimits changes the bandwidth limits of Config, including for transfers in progress.
func (a *Agent) SetLimits(uploadBytesPerSecond, downloadBytesPerSecond int64) {
	a.upload.Adjust(uploadBytesPerSecond)
	a.download.Adjust(downloadBytesPerSecond)
	a.meter.limit.Store(downloadBytesPerSecond)
}

// SetTags replaces this machine's tags, and takes ownership of the map. Apps that now target the machine start, and
// those that no longer do stop. The others keep running with their original variables.
func (a *Agent) SetTags(tags map[string]string) {
	node := a.conf.Node
	node.Tags = tags
	a.tagged.Store(&node)
	select {
	case a.retagged <- struct{}{}:
	default:
	}
}

// node is this machine with the tags that it has now.
func (a *Agent) node() *starling.Node { return cmp.Or(a.tagged.Load(), &a.conf.Node) }

// chooseAgain matches the targets of all goals against the new tags.
func (a *Agent) chooseAgain() {
	a.stepAll(appstate.Retagged{Tags: a.node().Tags})
	if a.learned != nil { // includes the goals of apps that have never run here
		a.of(nil, a.learned.apply)
	}
}
