// Command programs is the gRPC server, its health check and the WebSocket server of the switching matrix,
// the gRPC server of e2e/verdicts, and both ends of gRPC's interoperability tests.
package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log"
	"net"
	"os"
	"os/signal"
	"syscall"
	"time"
)

// workTime is how long a server takes for one call or message.
const workTime = 50 * time.Millisecond

var release = os.Getenv("RELEASE")

func main() {
	if err := run(os.Args[1:]); err != nil {
		log.Fatal(err)
	}
}

func run(args []string) error {
	if len(args) == 2 && args[0] == "grpc-check" {
		return checkGRPC(args[1])
	}
	if len(args) == 2 && args[0] == "grpc-interop" {
		return runInterop(args[1])
	}
	servers := map[string]func(context.Context, net.Listener) error{"grpc-go": serveGRPC, "grpc-pages": servePages, "websocket": serveWebSocket, "grpc-interop-server": serveInterop}
	if len(args) != 1 || servers[args[0]] == nil {
		return errors.New("usage: programs grpc-go | grpc-pages | websocket | grpc-interop-server | grpc-check ADDRESS | grpc-interop ADDRESS")
	}
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	ln, err := listen()
	if err != nil {
		return fmt.Errorf("listen: %w", err)
	}
	return servers[args[0]](ctx, ln)
}

func listen() (net.Listener, error) {
	if os.Getenv("LISTEN_FDS") == "" {
		return net.Listen("tcp", net.JoinHostPort(cmp.Or(os.Getenv("LISTEN_HOST"), "127.0.0.1"), os.Getenv("PORT")))
	}
	f := os.NewFile(3, "listener")
	ln, err := net.FileListener(f)
	return ln, errors.Join(err, f.Close())
}
