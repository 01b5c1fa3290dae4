package rights

import "github.com/starlingdeploy/starling/pkg/starling"

// reach is what a spec gets of a machine beyond the user that the machine gives to apps.
type reach struct {
	user, unit string
	asAgent    bool // it has commands but no process, and these run as the agent does
}

func reachOf(d *starling.DeploySpec) reach {
	commands := len(d.Hooks.Pre) > 0 || len(d.Hooks.Post) > 0 || d.Health != nil && len(d.Health.Exec) > 0
	return reach{d.User, d.SystemdUnit, commands && runsAsAgent(d)}
}

func runsAsAgent(d *starling.DeploySpec) bool { return d.User == "" && !d.Supervised() }

// toReach returns what it needs to give a another reach: as root, its team could read every other app on the machine.
func (a App) toReach(was, next reach) []Need {
	if next == was || next == (reach{}) {
		return nil
	}
	n := a.To(starling.ActOperate)
	n.Role, n.For = starling.ACLDeployer, "to choose which user commands run as on its machines"
	return []Need{n}
}
