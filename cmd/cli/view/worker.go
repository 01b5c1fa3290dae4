package view

import (
	"slices"
	"strings"

	"github.com/starlingdeploy/starling/internal/host/cpuload"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// WorkerJobs says for which deployments a worker runs builds or hooks.
func WorkerJobs(deployments []string) string {
	if len(deployments) == 0 {
		return "the worker is idle"
	}
	return "the worker is busy with " + strings.Join(deployments, ", ")
}

// FailedWorkerNote is for standard error, where Result is piped and so keeps its released lines.
func (s Style) FailedWorkerNote(d *starling.Deployment) string {
	if s.Terminal || d.FailedWorker() == "" {
		return ""
	}
	return "the build failed on worker " + d.FailedWorker() + "\n"
}

// NodeNotes is for standard error, so that piped Why keeps its released lines.
func NodeNotes(w *starling.Why) string {
	var b strings.Builder
	for _, note := range w.NodeNotes {
		b.WriteString(OneLine(note) + "\n")
	}
	return b.String()
}

// failedWorkerLine names the worker of a failed build, if there is one.
func failedWorkerLine(name string) string {
	if name == "" {
		return ""
	}
	return "  worker: " + name + "\n"
}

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
