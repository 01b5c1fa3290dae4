package starling

// DeploymentKind says what a deployment, or the goal that it makes, is for. Later releases may add values.
type DeploymentKind string

// Values of DeploymentKind.
const (
	KindDeploy   DeploymentKind = "deploy"   // brings a release, whatever its priority
	KindRollback DeploymentKind = "rollback" // restores an earlier release, for a person or automatically
	KindRestart  DeploymentKind = "restart"
	KindStop     DeploymentKind = "stop"
	KindStart    DeploymentKind = "start"
	KindDelete   DeploymentKind = "delete"
	KindBuild    DeploymentKind = "build"    // makes no goal for its app
	KindCatchUp  DeploymentKind = "catch_up" // makes no goal
	// KindRevert is a goal without a deployment of its own. All machines return at once to the newest release, or run
	// nothing if there is none, as after a deletion.
	KindRevert DeploymentKind = "revert"
)

// kindTraits is what machines do differently for a kind. The methods of DeploymentKind document the fields.
type kindTraits struct{ urgent, goesBack bool }

var kinds = map[DeploymentKind]kindTraits{
	KindDeploy:   {},
	KindRollback: {urgent: true, goesBack: true},
	KindRevert:   {urgent: true, goesBack: true},
	KindStop:     {urgent: true},
	KindDelete:   {urgent: true},
	KindRestart:  {},
	KindStart:    {},
	KindBuild:    {},
	KindCatchUp:  {},
}

// Urgent reports whether a machine interrupts its work for such a goal, and skips the waits that only protect visitors.
func (k DeploymentKind) Urgent() bool { return kinds[k].urgent }

// GoesBack reports whether such a goal restores a release that has run before, and rejects the one that runs.
func (k DeploymentKind) GoesBack() bool { return kinds[k].goesBack }

// Kind derives a deployment's kind from its record.
func (d *Deployment) Kind() DeploymentKind {
	switch {
	case d.IsBuild():
		return KindBuild
	case d.Order != "":
		return DeploymentKind(d.Order) // each order has a kind of the same name
	case d.RollbackOf != "":
		return KindRollback
	}
	return KindDeploy
}

// EffectiveKind returns a goal's kind. It guesses if a server of 0.7.0 has made or passed on the goal, or if the kind is
// unknown to this release. The guess can mistake a deployment of the highest priority for a rollback.
func (g *Goal) EffectiveKind() DeploymentKind {
	if _, known := kinds[g.Kind]; known {
		return g.Kind
	}
	switch {
	case g.Anew != "":
		return KindRestart
	case g.Priority != MaxPriority:
		return KindDeploy
	case g.Deadline.IsZero() && g.Artifact == g.Previous:
		return KindRevert
	case g.Stopped():
		return KindStop
	case !g.FollowsRelease && g.Deploy.Strategy.Traffic == nil:
		return KindRollback
	}
	return KindDeploy
}

// IsRevert reports whether a goal restores the newest release after a deployment failed or was cancelled.
func (g *Goal) IsRevert() bool { return g.EffectiveKind() == KindRevert }
