// Package proxy owns one public port of an app and forwards to the private ports of its releases.
// It runs as a process of its own, so it keeps serving while the agent is stopped or upgraded.
//
// An app and its client must see the same bytes, order and errors as on a direct connection; PROTOCOL.md lists the
// exceptions, and the differential tests check the rule. net/http rewrites messages, so this package does not forward with it:
// it finds where HTTP/1 messages end and forwards their bytes, and it forwards HTTP/2 frame by frame.
// A connection to the app is never shared between clients.
//
//   - server.go: the listeners and the life of the process. control.go: the control protocol and its client. answer.go: its server.
//   - process.go: starting the process, and its main function. handover.go: replacing it without closing the port.
//     threads.go: how many threads it uses.
//   - pool.go: the backends, how one is chosen, and how requests wait while there is none. dial.go: connecting to one.
//     hang.go: finding one that passes its check, but answers nobody.
//   - conn.go: a TCP connection that tells a reset from a close. tcp.go: plain TCP and upgraded connections.
//   - http1.go: a client's HTTP/1 connection. http1exchange.go: one request and its response.
//     http1head.go, http1fields.go, http1framing.go, http1body.go: their syntax. spool.go: buffered request bodies.
//     http1replace.go: a response of the proxy's own in place of the app's.
//   - assets.go: files of other releases. missing.go: whose fault a missing file is. dates.go: validation after a rollback.
//   - http2.go: a client's HTTP/2 connection and its routing. http2peer.go: frames. http2stream.go: flow control.
//     http2message.go: the rules for messages. http2states.go: frames for streams that are not open. http2end.go: a client that has closed.
//   - origin.go: the client's address, forwarding headers and the PROXY protocol.
//   - failures.go: the errors that the proxy itself returns.
//   - record.go: the outcome of a request. waiting.go: requests without a response yet.
//     counter.go, accesslog.go: counts and log lines, until the agent takes them.
//
// The process has one goroutine for each listener, one or two for each TCP or HTTP/1 client, and two for each
// HTTP/2 connection on either side.
package proxy
