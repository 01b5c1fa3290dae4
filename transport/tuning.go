package transport

import (
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// CheckTuning validates Config.ReceiveCoalesce and Config.MaxStreamWindowBytes as Listen does. Its errors name the
// settings of the agent file.
func CheckTuning(coalesce time.Duration, windowBytes int) error {
	if coalesce < 0 || coalesce > maxReceiveCoalesce {
		return starling.Invalidf("transport.receive_coalesce", "%s is not between 0s and %s", coalesce, maxReceiveCoalesce)
	}
	if windowBytes != 0 && (windowBytes < minStreamWindowBytes || windowBytes > maxStreamWindowBytes) {
		return starling.Invalidf("transport.stream_window", "%d bytes is not between %d and %d", windowBytes, minStreamWindowBytes, maxStreamWindowBytes)
	}
	return nil
}
