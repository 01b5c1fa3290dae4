//go:build !linux

package portcheck

import "syscall"

func dontFragment(string, string, syscall.RawConn) error { return nil }
