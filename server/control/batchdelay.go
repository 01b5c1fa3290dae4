package control

import "time"

const maxBatchDelay = 25 * time.Millisecond

// BatchDelay is how long a change waits for further ones before it is sent to a region. Commits come
// in bursts (placed, staging, rolling out), and one that misses a batch waits a whole round trip.
func (d *Directories) BatchDelay(region string) time.Duration {
	d.mu.Lock()
	defer d.mu.Unlock()
	if n := d.regions[region]; n != nil {
		return min(n.rtt/8, maxBatchDelay)
	}
	return 0
}
