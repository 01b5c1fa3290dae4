// Package units holds the systemd units and kernel settings that both the packages and `starling cluster` install.
package units

import _ "embed"

var (
	// Member is the unit of a server, cache or worker.
	//go:embed starling.service
	Member []byte
	// Machine is the unit of a machine.
	//go:embed starling-machine.service
	Machine []byte
	// Sysctl raises the limits of socket buffers.
	//go:embed sysctl.conf
	Sysctl []byte
)
