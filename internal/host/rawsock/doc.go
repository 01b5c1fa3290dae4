// Package rawsock reads and writes non-blocking sockets on Linux without notifying the Go scheduler.
//
// An ordinary system call in an idle process wakes the runtime's monitor thread, which then polls every 20 µs and may move
// the work to another thread. For small messages that costs more than the call. These calls cannot block, so they need
// none of it. Waiting, deadlines and Close still go through the network poller.
package rawsock
