// Package testapp has the programs that the agent's tests deploy, and their shared helpers. Only tests import it.
package testapp

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"os/exec"
	"os/signal"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// Main runs the program that the first argument names, if any, and then exits. TestMain calls it first.
func Main() {
	if len(os.Args) < 2 {
		return
	}
	switch os.Args[1] {
	case "helper-serve":
		helperServe()
	case "helper-ask":
		if err := GetOK(http.DefaultClient, os.Args[2]); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		os.Exit(0)
	case "helper-hook":
		helperHook(os.Args[2:])
	case "helper-listen":
		helperListen(os.Args[2:])
	case "helper-family":
		helperFamily()
	case "helper-drain":
		helperDrain()
	}
}

// Exe is the test binary.
func Exe(t testing.TB) string {
	t.Helper()
	path, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	return path
}

// helperServe is a release's program. The file "mode" in its directory says how it behaves.
func helperServe() {
	mode := strings.TrimSpace(ReadFileOr("mode", "ok"))
	version := strings.TrimSpace(ReadFileOr("version", "none"))
	fmt.Println("starting", version, "as", os.Getenv("STARLING_APP"), "generation", os.Getenv("STARLING_GENERATION"))
	switch mode {
	case "crash":
		fmt.Fprintln(os.Stderr, "boom: the configuration is missing")
		os.Exit(3)
	case "deaf":
		signal.Ignore(syscall.SIGTERM)
	}
	takeResources(mode)
	mux := http.NewServeMux()
	handleQuirks(mux, version)
	var sick atomic.Bool
	sick.Store(mode == "sick" || ReadFileOr("sick", "absent") == "")
	if mode == "broken-page" {
		mux.HandleFunc(ReadFileOr("site", "")+"/{$}", func(w http.ResponseWriter, _ *http.Request) {
			http.Error(w, "no template", http.StatusInternalServerError)
		})
	}
	mux.HandleFunc("/sicken", func(http.ResponseWriter, *http.Request) { sick.Store(true) })
	mux.HandleFunc("/recover", func(http.ResponseWriter, *http.Request) { sick.Store(false) })
	mux.HandleFunc("/healthz", func(w http.ResponseWriter, _ *http.Request) {
		if gate := ReadFileOr("gate", ""); sick.Load() || gate != "" && ReadFileOr(gate, "closed") == "closed" {
			http.Error(w, "not well", http.StatusInternalServerError)
			return
		}
		fmt.Fprintln(w, version)
	})
	mux.HandleFunc("/die", func(http.ResponseWriter, *http.Request) { fmt.Println("dying as asked"); os.Exit(7) })
	mux.HandleFunc("/eat", func(http.ResponseWriter, *http.Request) {
		var all [][]byte
		for range 12 { // well over 128 MiB: a measured limit does not stop it at once
			all = append(all, bytes.Repeat([]byte{1}, 16<<20))
		}
		time.Sleep(time.Minute)
		fmt.Println("eaten", len(all), all[0][0])
	})
	mux.HandleFunc("/slow", func(http.ResponseWriter, *http.Request) { time.Sleep(200 * time.Millisecond) })
	mux.HandleFunc("/fail", func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusInternalServerError) })
	mux.HandleFunc("/pid", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, os.Getpid()) })
	started := time.Now().UnixNano()
	mux.HandleFunc("/started", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, started) })
	mux.HandleFunc("/env", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, strings.Join(os.Environ(), "\n")) })
	// The release before may still be letting go of the port.
	var ln net.Listener
	network, host := "tcp", "127.0.0.1"
	switch mode {
	case "all-addresses":
		host = ""
	case "all-ipv4":
		network, host = "tcp4", ""
	}
	if mode == "given" {
		if os.Getenv("LISTEN_PID") != strconv.Itoa(os.Getpid()) || os.Getenv("LISTEN_FDS") != "2" {
			fmt.Fprintln(os.Stderr, "no sockets are given")
			os.Exit(1)
		}
		f := os.NewFile(3, "main")
		given, err := net.FileListener(f)
		if err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		ln = given
	}
	for deadline := time.Now().Add(5 * time.Second); ln == nil; time.Sleep(5 * time.Millisecond) {
		var err error
		if ln, err = net.Listen(network, host+":"+os.Getenv("PORT")); err == nil {
			break
		}
		if !errors.Is(err, syscall.EADDRINUSE) || time.Now().After(deadline) {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
	}
	if mode == "defer" {
		if err := deferAccept(ln); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
	}
	if mode == "proxy-protocol" {
		ln = proxyProtocolListener{ln}
	}
	fmt.Fprintln(os.Stderr, http.Serve(ln, mux))
	os.Exit(1)
}

// helperHook does what its arguments say, in turn.
func helperHook(args []string) {
	for _, a := range args {
		verb, arg, _ := strings.Cut(a, "=")
		switch verb {
		case "touch":
			if err := os.WriteFile(arg, []byte(os.Getenv("STARLING_GENERATION")), 0o600); err != nil {
				fmt.Fprintln(os.Stderr, err)
				os.Exit(1)
			}
		case "want":
			if _, err := os.Stat(arg); err != nil {
				fmt.Fprintln(os.Stderr, err)
				os.Exit(1)
			}
		case "hang":
			time.Sleep(time.Hour) // without cgo, the runtime ends an empty select as a deadlock
		case "fail":
			fmt.Println(arg)
			os.Exit(1)
		}
	}
	os.Exit(0)
}

// helperFamily starts a child of its own in its group and waits.
func helperFamily() {
	child := exec.Command("/bin/sleep", "1000")
	child.Stdout = os.Stdout
	if err := child.Start(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	fmt.Println("child", child.Process.Pid)
	if len(os.Args) > 2 && os.Args[2] == "leave" {
		os.Exit(0)
	}
	_ = child.Wait()
	os.Exit(0)
}

// helperDrain takes a moment to end when it is asked to, and counts how often it is.
func helperDrain() {
	asked := make(chan os.Signal, 10)
	signal.Notify(asked, syscall.SIGTERM)
	fmt.Println("ready")
	<-asked
	time.Sleep(500 * time.Millisecond)
	fmt.Println("drained", 1+len(asked))
	os.Exit(0)
}

func ReadFileOr(path, or string) string {
	b, err := os.ReadFile(path)
	if err != nil {
		return or
	}
	return string(b)
}

func GetOK(client *http.Client, url string) error {
	res, err := client.Get(url)
	if err != nil {
		return err
	}
	_, err = io.Copy(io.Discard, res.Body)
	if res.StatusCode != http.StatusOK {
		err = errors.New(res.Status)
	}
	return errors.Join(err, res.Body.Close())
}

func NewLog() *slog.Logger { return slog.New(slog.DiscardHandler) }

func Alive(pid int) bool {
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return false
	}
	_, rest, _ := strings.Cut(string(b), ") ")
	return !strings.HasPrefix(rest, "Z")
}

// helperListen answers HTTP at an address, whoever else does. With "daemon" before it, it leaves
// its parent and its session first.
func helperListen(args []string) {
	if args[0] == "daemon" {
		cmd := exec.Command(os.Args[0], append([]string{"helper-listen"}, args[1:]...)...)
		cmd.Stdout, cmd.SysProcAttr = os.Stdout, &syscall.SysProcAttr{Setsid: true}
		if err := cmd.Start(); err != nil {
			fmt.Println(err)
			os.Exit(1)
		}
		time.Sleep(time.Hour)
	}
	share := net.ListenConfig{Control: func(_, _ string, c syscall.RawConn) (err error) {
		cerr := c.Control(func(fd uintptr) { err = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_REUSEPORT, 1) })
		return join2(cerr, err)
	}}
	ln, err := share.Listen(context.Background(), "tcp", args[0])
	if err != nil {
		fmt.Println(err)
		os.Exit(1)
	}
	fmt.Println("listening", os.Getpid())
	_ = http.Serve(ln, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintln(w, "hello") }))
	os.Exit(1)
}

func join2(a, b error) error {
	if a != nil {
		return a
	}
	return b
}

func Dur(d time.Duration) starling.Duration { return starling.Duration(d) }

// CopyExe copies a program to path. No process is forked meanwhile: it would inherit
// the open file, and the copy could not be run (go.dev/issue/22315).
func CopyExe(t testing.TB, program, path string) {
	t.Helper()
	b, err := os.ReadFile(program)
	if err == nil {
		syscall.ForkLock.RLock()
		err = os.WriteFile(path, b, 0o755)
		syscall.ForkLock.RUnlock()
	}
	if err != nil {
		t.Fatal(err)
	}
}
