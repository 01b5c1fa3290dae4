package units

import "fmt"

// FormatRate formats a rate in bits per second, such as "240.0 Mbit/s".
func FormatRate(bytesPerSecond int64) string {
	switch bits := 8 * float64(bytesPerSecond); {
	case bits >= 1e9:
		return fmt.Sprintf("%.2f Gbit/s", bits/1e9)
	case bits >= 1e6:
		return fmt.Sprintf("%.1f Mbit/s", bits/1e6)
	default:
		return fmt.Sprintf("%.1f kbit/s", bits/1e3)
	}
}
