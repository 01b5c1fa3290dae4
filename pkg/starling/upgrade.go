package starling

import "time"

// TagSelfUpgrade is "true" on processes whose agent file has an upgrade block.
const TagSelfUpgrade = "self_upgrade"

// MaxUpgradeTimeout is the longest that a new binary can be given to become healthy.
const MaxUpgradeTimeout = 3 * time.Minute

// MemberUpgrades is the upgrade progress of a region's servers, caches and workers. Both fields are empty when it is complete.
type MemberUpgrades struct {
	Waiting string `json:"waiting,omitempty"`
	Failed  string `json:"failed,omitempty"`
}

func (a *App) checkUpgrade() error {
	d := &a.Deploy
	if d.Upgrade && (a.Build != nil || d.Supervised() || d.SystemdUnit != "" || d.Strategy.Approval) {
		return Invalidf("deploy.upgrade", "an upgrade has no build, process or approval: use `starling operator upgrade`")
	}
	return nil
}
