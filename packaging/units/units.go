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

// Digests has the SHA-256 of every version of the units. A host's unit that matches one was not edited, and is updated.
// Add to it with each change.
var Digests = []string{
	"79db9b2fc0144e7474fc68c3f1d3669629ce65df1ca0956d0481069a2bd25599", // 0.3.0
	"953368023002b82003b50720d078519805b68849e832ed7584d5052da62010cf",
	"fbd98ee4671eda0e34ad4b8a7bee4dedef6cff281349a7207b411a59d3b37b38",
	"e4d6de0caf32d8b43c91b44510ae93fd59df39f650035a8102280d14f83fa624",
	"34e2ba7dc8c50b9836e21b20c566adc2d849185e8b411b6edd7fc581821d4f0d",
	"d22f218841110aedca903d25d54bb3afd69189f08c705a6d586120987dc8badd",
}
