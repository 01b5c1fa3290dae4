package view

import "strings"

// WorkerJobs says for which deployments a worker runs builds or hooks.
func WorkerJobs(deployments []string) string {
	if len(deployments) == 0 {
		return "the worker is idle"
	}
	return "the worker is busy with " + strings.Join(deployments, ", ")
}

// failedWorkerLine names the worker of a failed build, if there is one.
func failedWorkerLine(name string) string {
	if name == "" {
		return ""
	}
	return "  worker: " + name + "\n"
}
