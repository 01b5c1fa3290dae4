// Package transport carries every stream between the processes of a cluster over one
// UDP port each, by QUIC (RFC 9000).
//
// A connection is mutually authenticated by certificates of package pki. Every stream
// begins with one byte, its kind, and the table in kind.go says who may open which
// kind of stream to whom; both sides hold to it. Beyond that byte a stream is a plain
// net.Conn, so hashicorp/raft, net/http and the blob protocol need know nothing of QUIC.
//
// The dialling side keeps one connection per address for Raft, one for control and
// swarm, and one for blobs, each made when first needed: a reader that falls behind
// fills the flow-control window of its connection, and must not stop Raft's heartbeats
// with it. Raft needs no socket of its own: gigabytes served beside it caused no election.
// Accepted connections carry only the streams of the far side.
//
// On a new connection the accepting side, once it has verified the certificate and
// found room, opens a unidirectional stream with two bytes, its version of this
// protocol and its features. The dialling side waits for it: so a refusal is an error of Dial, with the reason, and
// not of some later Read.
//
// The parts: endpoint.go and config.go; dial.go, accept.go, link.go and conn.go for connections and their
// streams; enrol.go for machines without a certificate; path.go for paths that lose large packets;
// peer.go for checking who answers at an address; silence.go for noticing a dead server early;
// window.go for a machine's adaptive receive window;
// striping.go for long paths, where streams use many connections (package stripe);
// tcp.go and tcpstream.go for the optional TCP path of blob streams;
// socket.go, gro.go, delay.go and merge.go for reading and writing many packets at once.
//
// Long-lived goroutines, all ended by Endpoint.Close: one that accepts connections, and one for TCP; one
// per accepted connection that accepts its streams; one that closes idle
// dialled connections. Short-lived: one per stream until its kind is read, one per dial
// attempt, one per machine that enrols, each bounded in number and time.
package transport
