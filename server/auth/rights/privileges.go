package rights

import "github.com/starlingdeploy/starling/pkg/starling"

// privileges is the access to a machine that a spec requests beyond that of the machine's default user for apps.
type privileges struct {
	user, unit string
	asAgent    bool // the app has commands but no supervised process, so they run as the agent's user
}

func privilegesOf(d *starling.DeploySpec) privileges {
	commands := d.Hooks.OnMachines() || d.Health != nil && len(d.Health.Exec) > 0
	return privileges{d.User, d.SystemdUnit, commands && runsAsAgent(d)}
}

func runsAsAgent(d *starling.DeploySpec) bool { return d.User == "" && !d.Supervised() }

// toChangePrivileges returns the permissions required to change the app's privileges on machines. As root, its team could read
// every other app there.
func (a App) toChangePrivileges(was, next privileges) []Need {
	if next == was || next == (privileges{}) {
		return nil
	}
	n := a.To(starling.ActOperate)
	n.Role, n.For = starling.ACLDeployer, "to choose which user commands run as on its machines"
	return []Need{n}
}
