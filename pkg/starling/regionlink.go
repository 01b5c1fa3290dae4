package starling

// RegionLink describes what the caches of one region receive from another
// region. Leaders keep these measurements in memory only.
type RegionLink struct {
	From string `json:"from"`
	To   string `json:"to"`
	// RTTMS is the mean round trip in milliseconds. If it is 0, neither it nor Loss has been measured.
	RTTMS float64 `json:"rtt_ms"`
	Loss  float64 `json:"loss"` // fraction of packets, 0 to 1
	// BytesPerSecond is the throughput of the current or most recent sustained transfer; 0: not measured.
	BytesPerSecond int64 `json:"bytes_per_second"`
	Bytes          int64 `json:"bytes"` // received by the live caches since they started
	Connections    int   `json:"connections"`
	Active         bool  `json:"active"` // a transfer is in progress
}
