package view

import (
	"slices"

	"github.com/starlingdeploy/starling/internal/host/cpuload"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// CPUAdvice names the settings that help if CPU limited a download. Otherwise it is empty.
func CPUAdvice(y *starling.Why) string {
	machines := y.Machines.Slowest
	if a := y.Account; a != nil {
		machines = []starling.SlowMachine{{Node: a.Node, FetchMS: a.TookMS, Bound: a.Main()}}
	}
	i := slices.IndexFunc(machines, func(m starling.SlowMachine) bool {
		return m.Bound == starling.BoundCPU && m.FetchMS >= cpuload.NotableTransfer.Milliseconds()
	})
	if i < 0 {
		return ""
	}
	return "CPU limited the download on " + OneLine(machines[i].Node) + ". `transport { tcp = true }` on caches and machines needs less CPU, and `limits.cores` lets an agent use more cores.\n" +
		"`starling doctor` on that machine says which of these is left to try.\n"
}
