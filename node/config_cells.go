package node

import (
	"net"
	"strconv"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// CellsBlock bounds the cells that the region's machines are divided into. All servers of a
// region have the same.
type CellsBlock struct {
	Max   int    `hcl:"max,optional"`   // machines of a cell before it is split; 0: starling.MaxCellMachines
	Quiet string `hcl:"quiet,optional"` // that a cell must have been as it is before it is split or merged; "": 1m
}

// read returns how many machines a cell has before it is split, and for how long it must have been as it is; 0: the default.
func (b *CellsBlock) read() (most int, quiet time.Duration, err error) {
	most = starling.MaxCellMachines
	if b == nil {
		return most, 0, nil
	}
	if b.Max != 0 {
		most = b.Max
	}
	if most < minCellMax || most > starling.MaxCellMachines {
		return 0, 0, starling.Invalidf("server.cells.max", "%d is not between %d and %d", most, minCellMax, starling.MaxCellMachines)
	}
	if b.Quiet == "" {
		return most, 0, nil
	}
	if quiet, err = time.ParseDuration(b.Quiet); err != nil || quiet < minCellQuiet {
		return 0, 0, starling.Invalidf("server.cells.quiet", "%q: want a duration such as 1m, at least %s", b.Quiet, minCellQuiet)
	}
	return most, quiet, nil
}

// minCellQuiet lets the machines of a cell hear of one step before the next.
const minCellQuiet = time.Second

// minCellMax leaves halves of more than one machine.
const minCellMax = 3

// firstServers are QUIC addresses of servers to begin with: those that are named or, failing
// that, the usual port of the hosts in join.
func (c *Config) firstServers() []string {
	if len(c.Servers) > 0 {
		return c.Servers
	}
	var out []string
	for _, a := range c.Join {
		host, _, err := net.SplitHostPort(a)
		if err != nil {
			host = a
		}
		out = append(out, net.JoinHostPort(host, strconv.Itoa(defaultQUICPort)))
	}
	return out
}
