package netns

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"runtime"
	"strconv"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/starlingdeploy/starling/internal/testenv"
)

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func must[T any](v T, err error) T { check(err); return v }

func TestMain(m *testing.M) {
	switch os.Args[min(1, len(os.Args)-1)] {
	case Arg:
		check(Main(os.Args[2:]))
	case "container":
		container(must(strconv.Atoi(os.Args[2])))
	default:
		m.Run()
	}
}

// container answers each request after its end. It also has a listener that IPv4 cannot reach.
func container(port int) {
	runtime.LockOSThread()
	check(Enter(Config{Tool: must(FindTool()), Forward: map[int]int{port: 80, port + 1: 81}}, nil))
	if v6, err := net.Listen("tcp6", ":81"); err == nil {
		defer v6.Close()
	}
	for {
		l := must(net.Listen("tcp4", ":80"))
		for request := ""; request != "close"; {
			conn := must(l.Accept())
			switch request = string(must(io.ReadAll(conn))); request {
			case "reset":
				check(conn.(*net.TCPConn).SetLinger(0))
			case "exit":
				out := must(net.Dial("tcp4", fmt.Sprint(HostAddress, ":", port+2)))
				must(io.MultiWriter(conn, out).Write(make([]byte, lastBytes)))
				os.Exit(0)
			default:
				must(io.WriteString(conn, request))
			}
			check(conn.Close())
		}
		check(l.Close())
		must(bufio.NewReader(os.Stdin).ReadByte())
	}
}

const lastBytes = 500_000

func TestForwardedPortsBehaveAsTheContainersOwn(t *testing.T) {
	testenv.Integration(t)
	if _, err := FindTool(); err != nil || os.Geteuid() != 0 || unix.Access("/dev/net/tun", unix.W_OK) != nil {
		t.Skip("needs root, slirp4netns and /dev/net/tun")
	}
	port := testenv.PortBlock(t)
	sink := must(net.Listen("tcp", fmt.Sprint("127.0.0.1:", port+2)))
	defer sink.Close()
	cmd := exec.CommandContext(t.Context(), must(os.Executable()), "container", strconv.Itoa(port))
	cmd.Stderr = t.Output() // so Wait also waits for the sidecar
	resume := must(cmd.StdinPipe())
	check(cmd.Start())
	t.Cleanup(func() { _ = cmd.Wait() })
	ask := func(port int, request string) (string, error) {
		conn, err := net.Dial("tcp", fmt.Sprint("127.0.0.1:", port))
		if err != nil {
			return "", err
		}
		defer conn.Close()
		_, _ = io.WriteString(conn, request) // the response shows a failure
		_ = conn.(*net.TCPConn).CloseWrite()
		response, err := io.ReadAll(conn)
		return string(response), err
	}
	answers := func() bool { got, err := ask(port, "hello"); return err == nil && got == "hello" }
	testenv.Until(t, time.Minute, "it answers after a half-close", answers)
	_, err := ask(port, "reset")
	testenv.WantError(t, err, unix.ECONNRESET, "")
	must(ask(port, "close"))
	testenv.Until(t, time.Minute, "the port is closed", func() bool { _, err := ask(port, ""); return errors.Is(err, unix.ECONNREFUSED) })
	_, err = ask(port+1, "")
	testenv.WantError(t, err, unix.ECONNREFUSED, "")
	must(resume.Write([]byte{0}))
	testenv.Until(t, time.Minute, "it answers again", answers)

	sent := make(chan int64, 1)
	go func() {
		conn := must(sink.Accept())
		defer conn.Close()
		sent <- must(io.Copy(io.Discard, conn))
	}()
	if in, out := len(must(ask(port, "exit"))), <-sent; in != lastBytes || out != lastBytes {
		t.Errorf("of the last %d bytes, the client got %d and the server %d", lastBytes, in, out)
	}
}
