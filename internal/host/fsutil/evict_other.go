//go:build !linux

package fsutil

import "os"

// Evict does nothing on this platform.
func Evict(*os.File, int64, int64) error { return nil }
