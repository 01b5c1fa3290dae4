//go:build !linux

package fsutil

import "os"

// Evict does nothing where there is no way to.
func Evict(*os.File, int64, int64) error { return nil }
