package load

import (
	"fmt"

	"github.com/starlingdeploy/starling/world"
)

// scheduling returns the command prefix with which the i-th process of a world shares the computer. Wake-ups
// of 150 agents would otherwise take most of two cores, and an equal share would starve the servers.
// Machines that serve visitors keep their priority, because their delays would fail releases.
func scheduling(size world.Size, i int, serves bool) []string {
	const timerSlackNS = 1_000_000
	nice, perRegion := 5, size.Servers+size.Caches+size.Workers
	if serves {
		nice = 0
	} else if i < size.Regions*perRegion {
		if nice = 3; i%perRegion < size.Servers {
			nice = 0
		}
	}
	script := fmt.Sprintf(`echo %d >/proc/self/timerslack_ns; GOMAXPROCS=1 exec nice -n %d "$@"`, timerSlackNS, nice)
	return []string{"sh", "-c", script, "sh"}
}
