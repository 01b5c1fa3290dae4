package doctor

import (
	"fmt"
	"time"
)

// Transfers is what a machine knows of the CPU cost of its downloads.
type Transfers struct {
	// CPUBound is the time of the latest download that was not brief, if CPU limited most of it.
	CPUBound  time.Duration `json:"cpu_bound"`
	TCP       bool          `json:"tcp"`
	Cores     int           `json:"cores"` // that the agent may use
	HostCores int           `json:"host_cores"`
}

// check warns if CPU limited a download, and names the settings that are left to try.
func (t Transfers) check() Findings {
	if t.CPUBound == 0 {
		return nil
	}
	tcp, cores := "set transport { tcp = true } on caches and machines and restart them", "give this host more cores or less other work"
	if t.TCP {
		tcp = "check that caches and other machines also have transport { tcp = true }"
	}
	if t.Cores < t.HostCores {
		cores = fmt.Sprintf("raise limits.cores (now %d of %d) if cores are idle", t.Cores, t.HostCores)
	}
	detail := fmt.Sprintf("CPU limited a recent download, which took %s", t.CPUBound.Round(100*time.Millisecond))
	return Findings{{"transfers", Warning, detail, tcp + ", or " + cores}}
}
