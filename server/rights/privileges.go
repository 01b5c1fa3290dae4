package rights

import "github.com/starlingdeploy/starling/pkg/starling"

// reach is the access to a machine that a spec requests beyond that of the machine's default user for apps.
type reach struct {
	user, unit string
	asAgent    bool // the app has commands but no supervised process, so they run as the agent's user
}

func reachOf(d *starling.DeploySpec) reach {
	commands := len(d.Hooks.Pre) > 0 || len(d.Hooks.Post) > 0 || d.Health != nil && len(d.Health.Exec) > 0
	return reach{d.User, d.SystemdUnit, commands && runsAsAgent(d)}
}

func runsAsAgent(d *starling.DeploySpec) bool { return d.User == "" && !d.Supervised() }

// toReach returns the permissions required to change the app's privileges on machines. As root, its team could read
// every other app there.
func (a App) toReach(was, next reach) []Need {
	if next == was || next == (reach{}) {
		return nil
	}
	n := a.To(starling.ActOperate)
	n.Role, n.For = starling.ACLDeployer, "to choose which user commands run as on its machines"
	return []Need{n}
}
