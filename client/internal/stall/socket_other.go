//go:build !linux

package stall

import "net"

func socketBytes(net.Conn) uint64 { return 0 }
