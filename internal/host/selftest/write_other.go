//go:build !linux

package selftest

import "os"

func checkSpace(string) error { return nil }

func checkLimits(string) error { return nil }

func createUnnamed(string) (*os.File, bool) { return nil, false }
