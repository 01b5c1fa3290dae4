package agent

import (
	"cmp"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// CheckPorts refuses a Config.Ports that New would refuse.
func CheckPorts(ports string) error {
	_, _, err := parsePorts(cmp.Or(ports, DefaultPorts))
	return err
}

// SetLimits changes the caps of Config, also for chunks that are under way.
func (a *Agent) SetLimits(uploadBytesPerSecond, downloadBytesPerSecond int64) {
	a.upload.Adjust(uploadBytesPerSecond)
	a.download.Adjust(downloadBytesPerSecond)
	a.meter.limit.Store(downloadBytesPerSecond)
}

// SetTags gives this machine other tags, and keeps the map. Apps that choose it now come, those that no longer do go; the
// others run on with the variables that they were started with.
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

// chooseAgain holds all goals against new tags.
func (a *Agent) chooseAgain() {
	a.each(func(p *app) {
		if p.rec.Goal == nil {
			return
		}
		was := p.chosen
		p.choose()
		p.noteLeaving(was != p.chosen, was)
		p.reconcile()
	})
	if a.learned != nil { // with those of apps that have never been here
		a.of(nil, a.learned.apply)
	}
}
