package selftest

import "time"

// ClockTolerance is the offset above which a clock is wrong. It is much longer than a message takes.
const ClockTolerance = time.Minute

// OffsetText describes the offset of a clock, as in "2h0m0s ahead".
func OffsetText(offset time.Duration) string {
	if offset < 0 {
		return offset.Abs().Round(time.Second).String() + " behind"
	}
	return offset.Round(time.Second).String() + " ahead"
}
