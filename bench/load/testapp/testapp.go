// Package testapp is the HTTP server that the load test deploys.
//
// Each process connects to ObserverAddr, and sends its Release as a line of JSON. It sends a second line when it listens, and a third
// when it is told to stop. It crashes when the observer sends a byte.
package testapp

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"mime"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"
)

const (
	// Command is the hidden command of starling-bench that calls Run.
	Command = "load-app"
	// ObserverAddr is where the load test listens in each machine's network namespace.
	ObserverAddr = "127.0.0.1:7400"
	// VersionHeader names the release in each response.
	VersionHeader = "X-Version"
	// DefectHeader is empty in the responses of a good release.
	DefectHeader = "X-Defect"

	// responseTime keeps requests in progress during every switch, and is long compared to a busy computer's delays.
	responseTime = 300 * time.Millisecond
	crashAfter   = 6 * time.Second // long enough to become healthy
)

// Defect is what is wrong with a bad release.
type Defect string

// The defects.
const (
	Exits   Defect = "exits"   // instead of listening
	Crashes Defect = "crashes" // soon after every start
	Errors  Defect = "errors"  // for visitors, while its health check passes

	LacksAssets Defect = "lacks assets" // that its page names
)

// Release says how a process behaves.
type Release struct {
	App       string
	Version   int
	StartTime time.Duration
	Defect    Defect

	Unobserved bool // it does not connect to ObserverAddr
}

// Script returns a shell script that runs this program as the release.
func (r Release) Script() (string, error) {
	self, err := os.Executable()
	if err != nil {
		return "", err
	}
	argument, err := json.Marshal(r)
	return fmt.Sprintf("#!/bin/sh\nGOMAXPROCS=1 exec '%s' %s '%s'\n", strings.ReplaceAll(self, "'", `'\''`), Command, argument), err
}

func (r Release) connect() (io.ReadWriter, error) {
	if r.Unobserved {
		return os.OpenFile(os.DevNull, os.O_RDWR, 0)
	}
	return net.Dial("tcp", ObserverAddr)
}

// Run serves the JSON-encoded Release on $PORT until ctx ends. The process must exit when it returns.
func Run(ctx context.Context, encoded string) error {
	var r Release
	if err := json.Unmarshal([]byte(encoded), &r); err != nil {
		return fmt.Errorf("decode the release: %w", err)
	}
	observer, err := r.connect()
	if err != nil {
		return err
	}
	if _, err := fmt.Fprintln(observer, encoded); err != nil {
		return err
	}
	select {
	case <-ctx.Done():
		return nil
	case <-time.After(r.StartTime):
	}
	if r.Defect == Exits {
		return errors.New("this release cannot start")
	}
	return r.serve(ctx, observer)
}

func (r Release) serve(ctx context.Context, observer io.ReadWriter) error {
	listener, err := net.Listen("tcp", ":"+os.Getenv("PORT"))
	if err != nil {
		return err
	}
	if _, err := fmt.Fprintln(observer, "listening"); err != nil {
		return err
	}
	server, failed := &http.Server{Handler: http.HandlerFunc(r.respond)}, make(chan error, 3)
	go func() { failed <- server.Serve(listener) }()
	go func() {
		if _, err := observer.Read(make([]byte, 1)); err == nil { // otherwise the test has ended
			failed <- errors.New("injected crash")
		}
	}()
	if r.Defect == Crashes {
		time.AfterFunc(crashAfter, func() { failed <- errors.New("this release crashes") })
	}
	select {
	case err := <-failed:
		return err
	case <-ctx.Done():
		_, err := fmt.Fprintln(observer, "stopping")
		return errors.Join(err, server.Shutdown(context.WithoutCancel(ctx)))
	}
}

func (r Release) respond(w http.ResponseWriter, req *http.Request) {
	if req.URL.Path == "/healthz" {
		return
	}
	time.Sleep(responseTime)
	w.Header().Set(VersionHeader, strconv.Itoa(r.Version))
	w.Header().Set(DefectHeader, string(r.Defect))
	switch path := req.URL.Path; {
	case r.Defect == Errors:
		w.WriteHeader(http.StatusInternalServerError)
	case path == "/":
		assets := AssetsOf(r.Version)
		fmt.Fprintf(w, page, assets.Style, assets.Script)
	case slices.Contains(r.Files(), path):
		w.Header().Set("Content-Type", mime.TypeByExtension(filepath.Ext(path)))
		fmt.Fprint(w, AssetContent(path))
	case strings.HasPrefix(path, AssetPrefix):
		http.NotFound(w, req)
	}
}
