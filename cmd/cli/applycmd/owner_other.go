//go:build !linux

package applycmd

import "os"

func restoreOwner(string, os.FileInfo) error { return nil }
