// Package selftest checks a node with work that involves no release. Machines, workers and caches use it to tell
// their own faults from those of a release.
package selftest

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"syscall"
	"time"

	"github.com/starlingdeploy/starling/internal/base/retry"
	"github.com/starlingdeploy/starling/pkg/starling"
)

const (
	// Interval is the time between two tests of a working node, and RetryInterval of a broken one.
	Interval      = 5 * time.Second
	RetryInterval = time.Second

	writeTimeout = 20 * time.Second
)

// Result is the outcome of a test. The zero value means that it passed.
type Result struct {
	Fault starling.NodeFault
	Err   error
}

// FaultOf returns the disk fault that err indicates, or "".
func FaultOf(err error) starling.NodeFault {
	switch {
	case errors.Is(err, syscall.ENOSPC), errors.Is(err, syscall.EDQUOT):
		return starling.FaultDiskFull
	case errors.Is(err, syscall.EROFS):
		return starling.FaultDiskReadOnly
	case errors.Is(err, syscall.EIO):
		return starling.FaultDiskError
	}
	return ""
}

// Disk tests that directories can be written. It is safe for concurrent use.
type Disk struct {
	write func() error

	mu      sync.Mutex
	running *attempt // shared by callers, so that a hung disk blocks one goroutine only
}

type attempt struct {
	deadline time.Time
	done     chan struct{}
	err      error
}

// NewDisk returns a test of existing directories.
func NewDisk(dirs ...string) *Disk {
	return &Disk{write: func() error {
		for _, dir := range dirs {
			if err := tryWrite(dir); err != nil {
				return err
			}
		}
		return nil
	}}
}

// Test runs the test. If ctx ends first, the result has its error and no fault.
func (d *Disk) Test(ctx context.Context) Result {
	a := d.start()
	select {
	case <-ctx.Done():
		return Result{Err: ctx.Err()}
	case <-time.After(time.Until(a.deadline)):
		return Result{starling.FaultStalled, fmt.Errorf("a write has not finished within %s", writeTimeout)}
	case <-a.done:
	}
	fault := FaultOf(a.err)
	if fault == "" && a.err != nil {
		fault = starling.FaultDiskError
	}
	return Result{fault, a.err}
}

func (d *Disk) start() *attempt {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.running == nil {
		a := &attempt{deadline: time.Now().Add(writeTimeout), done: make(chan struct{})}
		d.running = a
		go func() {
			a.err = d.write()
			d.mu.Lock()
			defer d.mu.Unlock()
			d.running = nil
			close(a.done)
		}()
	}
	return d.running
}

// Watch repeats a test until ctx ends. It calls changed when a fault appears, changes or disappears.
func Watch(ctx context.Context, test func(context.Context) Result, changed func(Result)) {
	var last starling.NodeFault
	for {
		r := test(ctx)
		if ctx.Err() != nil {
			return
		}
		if r.Fault != last {
			last = r.Fault
			changed(r)
		}
		pause := Interval
		if last != "" {
			pause = RetryInterval
		}
		if retry.Sleep(ctx, pause) != nil {
			return
		}
	}
}
