package sockets

import "slices"

// Sets of TCP states, for Query.
const (
	established = 1 << 1
	synReceived = 1 << 3
	// open are the states in which a program can still hold a connection: ESTABLISHED, FIN_WAIT1 and 2, CLOSE_WAIT, LAST_ACK.
	open = established | 1<<4 | 1<<5 | 1<<8 | 1<<9
)

// Handshaking reports whether a connection to one of the ports may be in its handshake.
func Handshaking(ports []uint16) bool {
	return slices.ContainsFunc(ports, func(port uint16) bool {
		all, err := Query(synReceived, port, 0)
		return err != nil || len(all) > 0
	})
}

// Busy reports whether some processes have a connection on one of the ports, accepted or still queued.
func Busy(pids []int, ports []uint16) (bool, error) {
	var wanted []uint64
	for _, port := range ports { // queues first: a connection that is accepted meanwhile is then seen below
		listeners, err := Listeners(port)
		if err != nil {
			return false, err
		}
		connections, err := Query(open, port, 0)
		if err != nil {
			return false, err
		}
		for _, s := range append(slices.DeleteFunc(listeners, func(l Listener) bool { return l.Queue == 0 }), connections...) {
			wanted = append(wanted, s.Inode)
		}
	}
	if len(wanted) == 0 {
		return false, nil
	}
	held := HeldBy(pids)
	return slices.ContainsFunc(wanted, func(inode uint64) bool { return held[inode] != "" }), nil
}

// ServerSide is the state of the listening side of a local connection.
type ServerSide int

// The states.
const (
	Deferred ServerSide = iota // the listener waits for data first (TCP_DEFER_ACCEPT)
	Queued                     // nobody has accepted it yet
	Accepted
	Closed // it was accepted and closed, or reset
)

// ServerSideOf looks up the local connection from clientPort to port. The inode is set if it is Accepted.
func ServerSideOf(port, clientPort uint16) (state ServerSide, inode uint64, err error) {
	pending, err := Query(synReceived, port, clientPort)
	if err != nil || len(pending) > 0 {
		return Deferred, 0, err
	}
	found, err := Query(established, port, clientPort)
	switch {
	case err != nil || len(found) == 0:
		return Closed, 0, err
	case found[0].Inode == 0:
		return Queued, 0, nil
	}
	return Accepted, found[0].Inode, nil
}
