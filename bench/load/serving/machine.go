package serving

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/starlingdeploy/starling/bench/load/outage"
	"github.com/starlingdeploy/starling/bench/load/testapp"
	"github.com/starlingdeploy/starling/bench/rig/lab"
	"github.com/starlingdeploy/starling/internal/devcluster"
)

type machine struct {
	*devcluster.Proc
	host     lab.Host
	apps     map[string]*app
	changing atomic.Bool

	mu        sync.Mutex
	processes []*process // that listen
}

type process struct {
	app     *app
	machine string
	conn    net.Conn
	stopped chan struct{}
}

// report tells the judges of all the machine's apps.
func (m *machine) report(event func(*outage.Judge, time.Time)) {
	for _, a := range m.apps {
		a.report(event)
	}
}

func (m *machine) join() {
	m.report(func(j *outage.Judge, now time.Time) { j.Join(now, m.Name, m.Region) })
}

func (m *machine) listening() []*process {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Clone(m.processes)
}

// observe follows the machine's processes until ctx ends.
func (m *machine) observe(ctx context.Context) error {
	var listener net.Listener
	if err := m.host.Do(func() (err error) {
		listener, err = net.Listen("tcp", testapp.ObserverAddr)
		return err
	}); err != nil {
		return err
	}
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error {
		<-ctx.Done()
		return listener.Close()
	})
	g.Go(func() error {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return err
			}
			g.Go(func() error { return m.follow(ctx, conn) })
		}
	})
	return g.Wait()
}

// follow reports one process's life. The end of its connection, with or without an error, is the end of the process.
func (m *machine) follow(ctx context.Context, conn net.Conn) error {
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	lines := bufio.NewScanner(conn)
	if !lines.Scan() {
		return nil
	}
	var r testapp.Release
	if err := json.Unmarshal(lines.Bytes(), &r); err != nil {
		return fmt.Errorf("a process on %s: %w", m.Name, err)
	}
	a, release := m.apps[r.App], outage.Release{Version: r.Version, Bad: r.Defect != ""}
	if a == nil {
		return fmt.Errorf("%s runs %s, which does not target it", m.Name, r.App)
	}
	a.report(func(j *outage.Judge, now time.Time) { j.Start(now, m.Name, release) })
	if !lines.Scan() {
		return nil
	}
	a.report(func(j *outage.Judge, now time.Time) { j.Listen(now, m.Name, release) })
	defer m.track(&process{a, m.Name, conn, make(chan struct{})})()
	if lines.Scan(); ctx.Err() == nil {
		a.report(func(j *outage.Judge, now time.Time) { j.Stop(now, m.Name, release) })
	}
	return nil
}

func (m *machine) track(p *process) (untrack func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.processes = append(m.processes, p)
	return func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		m.processes = slices.DeleteFunc(m.processes, func(other *process) bool { return other == p })
		close(p.stopped)
	}
}

// crash ends the process, and reports whether it was still running.
func (p *process) crash() bool {
	p.app.report(func(j *outage.Judge, now time.Time) { j.Fault(now, p.machine, string(crash)) })
	defer p.app.report(func(j *outage.Judge, now time.Time) { j.Repair(now, p.machine) })
	_, err := fmt.Fprintln(p.conn)
	<-p.stopped
	return err == nil
}
