package testapp

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// held keeps what takeResources opens from being garbage collected.
var held []any

// takeResources makes the server behave like a kind of real program, by its mode.
func takeResources(mode string) {
	data, port := os.Getenv("STARLING_DATA_DIR"), os.Getenv("PORT")
	var resource any
	var err error
	switch mode {
	case "udp":
		resource, err = net.ListenPacket("udp", "127.0.0.1:"+port)
	case "unix":
		resource, err = net.Listen("unix", "@"+data)
	case "fixed-port":
		resource, err = net.Listen("tcp", "127.0.0.1:"+os.Getenv("METRICS"))
	case "database":
		resource, err = os.OpenFile(filepath.Join(data, "log"), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	case "lock":
		var f *os.File
		if f, err = os.Create(filepath.Join(data, "lock")); err == nil {
			resource, err = f, unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB)
		}
	case "pid-file":
		err = os.WriteFile(filepath.Join(data, "server.pid"), []byte(strconv.Itoa(os.Getpid())), 0o600)
	case "stuck":
		time.Sleep(time.Hour)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	held = append(held, resource)
	if previous, err := strconv.Atoi(ReadFileOr(filepath.Join(data, "previous"), "")); err == nil && Alive(previous) {
		fmt.Println("overlapping with", previous)
	}
}

// deferAccept makes the listener accept a connection only once it has data.
func deferAccept(ln net.Listener) error {
	raw, err := ln.(*net.TCPListener).SyscallConn()
	if err != nil {
		return err
	}
	if control := raw.Control(func(fd uintptr) { err = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_DEFER_ACCEPT, 30) }); control != nil {
		return control
	}
	return err
}

func handleQuirks(mux *http.ServeMux, version string) {
	mux.HandleFunc("/version", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, version) })
	mux.HandleFunc("/peer", func(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, r.RemoteAddr) })
	mux.HandleFunc("/download", download)
	mux.HandleFunc("/discard", func(_ http.ResponseWriter, r *http.Request) { _, _ = io.Copy(io.Discard, r.Body) })
	mux.HandleFunc("/upload", func(w http.ResponseWriter, r *http.Request) {
		fmt.Println("upload begins")
		if body, err := io.ReadAll(r.Body); err == nil {
			fmt.Fprint(w, "got ", string(body))
		}
	})
	mux.HandleFunc("/bind-again", func(w http.ResponseWriter, _ *http.Request) {
		ln, err := net.Listen("tcp", "127.0.0.1:"+os.Getenv("PORT"))
		if err == nil {
			err = ln.Close()
		}
		fmt.Fprint(w, err)
	})
	mux.HandleFunc("shop.example/private", func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("X-App") != os.Getenv("STARLING_APP") {
			w.WriteHeader(http.StatusForbidden)
		}
	})
}

// proxyProtocolListener closes connections that do not start with a PROXY protocol header.
type proxyProtocolListener struct{ net.Listener }

func (l proxyProtocolListener) Accept() (net.Conn, error) {
	for {
		conn, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		var from, to string
		var fromPort, toPort int
		if _, err := fmt.Fscanf(conn, "PROXY TCP4 %s %s %d %d\n", &from, &to, &fromPort, &toPort); err == nil {
			return conn, nil
		}
		conn.Close()
	}
}

// KeepsAccessTimes reports whether the file system of temporary directories records access times.
func KeepsAccessTimes(t *testing.T) bool {
	var fs unix.Statfs_t
	if err := unix.Statfs(t.TempDir(), &fs); err != nil {
		t.Fatal(err)
	}
	return fs.Flags&unix.ST_NOATIME == 0
}

// download fetches the URL in the query, and responds with the size of its body or with the error.
func download(w http.ResponseWriter, r *http.Request) {
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	var n int64
	res, err := client.Get(r.URL.RawQuery)
	if err == nil {
		defer res.Body.Close()
		n, err = io.Copy(io.Discard, res.Body)
	}
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadGateway)
		return
	}
	fmt.Fprint(w, n)
}
