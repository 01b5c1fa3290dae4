package devcluster

import (
	"fmt"
	"os"
	"strings"
	"syscall"
	"time"
)

// awaitHandler waits until a process that has just started handles sig. The kernel drops an unhandled signal to the
// first process of a PID namespace.
func (p *Proc) awaitHandler(sig syscall.Signal, limit time.Duration) {
	for end := time.Now().Add(limit); p.host.OwnPIDs && time.Now().Before(end); time.Sleep(10 * time.Millisecond) {
		status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", p.PID()))
		if err != nil { // it has ended
			return
		}
		_, mask, _ := strings.Cut(string(status), "SigCgt:")
		var caught uint64
		if _, err := fmt.Sscanf(mask, "%x", &caught); err != nil || caught&(1<<(sig-1)) != 0 {
			return
		}
	}
}
