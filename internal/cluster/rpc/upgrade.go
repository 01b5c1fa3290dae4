package rpc

import (
	"github.com/starlingdeploy/starling/pkg/starling"
)

// UpgradeState is a process's progress in an upgrade.
type UpgradeState string

// The states. Before the first one, the process downloads the binary.
const (
	UpgradeStaged UpgradeState = "staged" // it waits for its turn
	UpgradeTrial  UpgradeState = "trial"  // the new binary runs, and is not confirmed yet
	UpgradeDone   UpgradeState = "done"
	UpgradeFailed UpgradeState = "failed"
)

// UpgradeReport is a process's state for an attempt.
type UpgradeReport struct {
	Attempt string       `json:"attempt,omitempty"`
	State   UpgradeState `json:"state,omitempty"`
	Reason  string       `json:"reason,omitempty"`
}

// UpgradeOrder is the upgrade in progress. It is empty if there is none.
type UpgradeOrder struct {
	Attempt  string          `json:"attempt,omitempty"`
	Artifact starling.Digest `json:"artifact,omitzero"`
	Restart  bool            `json:"restart,omitempty"` // it is this process's turn
}

// UpgradeAttempt returns the ID of one attempt to run a goal's binary.
func UpgradeAttempt(g *starling.Goal) string { return g.App + "/" + g.Generation.String() }
