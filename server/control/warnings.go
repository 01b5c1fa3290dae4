package control

import (
	"fmt"
	"regexp"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// AbsentWarnings returns one warning that covers all absent machines, or nil.
func (r *LeaderState) AbsentWarnings(now time.Time) []starling.Warning {
	w := starling.Warning{Kind: starling.WarningMachineAbsent}
	switch names, _ := r.Cells.Absent(now); len(names) {
	case 0:
		return nil
	case 1:
		w.Subject, w.Text = names[0], fmt.Sprintf("machine %s is absent", names[0])
		w.Hint = "start its agent and it will catch up; if it is permanently gone: `starling node remove " + names[0] + "`"
	default:
		w.Subject, w.Text = "machines", fmt.Sprintf("%s are absent: %s", CountMachines(len(names)), Named(names, ""))
		w.Hint = "`starling node list` shows them all. Start their agents and they will catch up; if one is permanently gone: `starling node remove NAME`"
	}
	return []starling.Warning{w}
}

var regionalCommandRE = regexp.MustCompile("`starling (node (list|status|drain|undrain|cordon|revoke|remove|token)|cell list|server force-leave)[^`]*")

// RemoteHint returns a warning's hint with commands that work at the address of any region.
func RemoteHint(w starling.Warning) string {
	return regionalCommandRE.ReplaceAllStringFunc(w.Hint, func(command string) string { return command + " --region " + w.Region })
}

// UnreachableWarnings returns one warning that covers all unreachable machines, or nil.
func (r *LeaderState) UnreachableWarnings(now time.Time) []starling.Warning {
	names := r.Cells.Unreachable(now)
	if len(names) == 0 {
		return nil
	}
	return []starling.Warning{{
		Kind: starling.WarningMachineUnreachable, Subject: "machines",
		Text: fmt.Sprintf("peers cannot reach %s (NAT or a firewall): %s", CountMachines(len(names)), Named(names, "")),
		Hint: "set `advertise` to an address that the other machines can reach, and open the gossip and QUIC ports; `starling doctor` on the machine checks them",
	}}
}
