package doctor

import (
	"fmt"
	"strings"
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
	var fixes []string
	if !t.TCP {
		fixes = append(fixes, "set transport { tcp = true } on caches and machines")
	}
	if t.Cores < t.HostCores {
		fixes = append(fixes, fmt.Sprintf("raise limits.cores (now %d of %d) if cores are idle", t.Cores, t.HostCores))
	}
	if len(fixes) == 0 {
		fixes = append(fixes, "give this host more cores or less other work")
	}
	detail := fmt.Sprintf("CPU limited a recent download, which took %s", t.CPUBound.Round(100*time.Millisecond))
	return Findings{{"transfers", Warning, detail, strings.Join(fixes, ", or ")}}
}
