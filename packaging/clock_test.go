package packaging

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/starlingdeploy/starling/bench/rig/faults"
)

// stepClock offsets the wall clock of the host's Starling processes until correct is called. That includes those that start
// later, also after a boot, a few milliseconds after they start. Containers share the kernel's clock, so it is set in each process.
func (h *host) stepClock(offset time.Duration) (correct func()) {
	ctx, stop := context.WithCancel(h.t.Context())
	stepped, done := map[int]bool{}, make(chan struct{})
	go func() {
		defer close(done)
		for ; ctx.Err() == nil; time.Sleep(5 * time.Millisecond) {
			for _, pid := range h.starlingProcesses() {
				stepped[pid] = stepped[pid] || setClock(pid, offset) == nil // it fails until the Go runtime has started
			}
		}
	}()
	return func() {
		stop()
		<-done
		count := 0
		for pid, ok := range stepped {
			if !ok {
				continue
			}
			count++
			if err := setClock(pid, 0); err != nil && runsStarling(pid) {
				h.t.Error(err)
			}
		}
		if count == 0 {
			h.t.Errorf("no clock on %s was stepped", h.name)
		}
	}
}

func setClock(pid int, offset time.Duration) (err error) {
	if err := syscall.Kill(pid, syscall.SIGSTOP); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, syscall.Kill(pid, syscall.SIGCONT)) }()
	clock, err := faults.TakeClock(pid)
	if err != nil {
		return err
	}
	return errors.Join(clock.Step(offset), clock.Close())
}

func runsStarling(pid int) bool {
	program, err := os.Readlink("/proc/" + strconv.Itoa(pid) + "/exe")
	return err == nil && filepath.Base(program) == "starling"
}

// starlingProcesses lists those that the host's services have now. It ignores cgroups that vanish meanwhile.
func (h *host) starlingProcesses() (pids []int) {
	cgroup := h.cgroup.Load()
	_ = filepath.WalkDir(*cgroup+"/payload/system.slice", func(path string, d fs.DirEntry, err error) error {
		if err != nil || !d.IsDir() {
			return nil
		}
		text, _ := os.ReadFile(path + "/cgroup.procs")
		for field := range strings.FieldsSeq(string(text)) {
			if pid, err := strconv.Atoi(field); err == nil && runsStarling(pid) {
				pids = append(pids, pid)
			}
		}
		return nil
	})
	return pids
}
