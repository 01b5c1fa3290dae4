// Package stripe spreads the streams of one QUIC connection over additional connections, called
// subflows, so that they can fill a long path.
//
// quic-go's only congestion controller is Reno. At 160 ms and 0.1% loss, one connection carries
// about 4 Mbit/s. A Group opens as many subflows as the path needs, and limits their combined bytes
// in flight with one delay-based window, so that they do not fill the bottleneck's queue.
//
// A Stream is opened, authorized and closed on the primary connection, which also carries its small
// writes. Large writes are cut into segments, and each segment goes to the next free subflow. Striping
// segments rather than whole chunks keeps each chunk fast, so few chunks are in memory at a time.
// Segments are not retransmitted here: if a subflow fails with data in flight, the whole group fails.
//
// The parts: frame.go is the wire format; controller.go decides the window and the number of subflows,
// without I/O; group.go, send.go and subflow.go move segments; stream.go and receive.go present them as
// a byte stream; pool.go bounds all groups of a process.
//
// Each Stream and each subflow has one reading and one writing goroutine. They end with it, or with
// the primary connection.
package stripe
