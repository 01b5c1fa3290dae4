package rig

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"syscall"
	"time"

	"github.com/starlingdeploy/starling/bench/trial"
	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/internal/base/retry"
	"github.com/starlingdeploy/starling/internal/devcluster"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// InWorld starts a world of the given size in a new folder in dir ("": where temporary
// files go), waits until it is ready, and calls f; everything is gone afterwards.
func InWorld(ctx context.Context, bin, dir string, size devcluster.Size, tell trial.Progress, f func(*devcluster.World, *client.Client) error, hosts ...devcluster.Host) (err error) {
	dir, err = os.MkdirTemp(dir, "starling-bench-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	w, err := devcluster.New(bin, dir, size, hosts...)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, w.Close()) }()
	if err := w.Start(); err != nil {
		return err
	}
	w.Told = func(server string, seen, all int) {
		tell.Tell("starting; "+server+" sees", float64(seen), float64(all), "processes")
	}
	clients, err := w.Ready(ctx)
	if err != nil {
		return err
	}
	return f(w, clients[w.Procs[0].Region])
}

// Usage is what processes have used.
type Usage struct {
	CpuS     float64 // with all that they have started
	RssMB    float64 // now, the largest of them
	OwnMB    float64 // of it what is no file's, the largest of them
	RssMaxMB float64 // high-water mark, the largest of them
}

// UsageOf reads the kernel's account of processes and of those that they have started (proc(5)).
func UsageOf(pids []int) (Usage, error) {
	var u Usage
	for _, pid := range pids {
		dir := filepath.Join("/proc", strconv.Itoa(pid))
		cpu, err := cpuSeconds(filepath.Join(dir, "stat"))
		if err != nil {
			return u, err
		}
		u.CpuS += cpu
		now, own, high, err := ResidentMB(filepath.Join(dir, "status"))
		if err != nil {
			return u, err
		}
		u.RssMB, u.OwnMB = max(u.RssMB, now), max(u.OwnMB, own)
		u.RssMaxMB = max(u.RssMaxMB, high)
		children, err := ChildrenOf(dir)
		if err != nil {
			return u, err
		}
		for _, child := range children {
			below, err := UsageOf([]int{child})
			if errors.Is(err, os.ErrNotExist) || errors.Is(err, syscall.ESRCH) {
				continue // it has ended meanwhile: it is in its parent's account
			} else if err != nil {
				return u, err
			}
			u.CpuS += below.CpuS
			u.RssMB, u.OwnMB, u.RssMaxMB = max(u.RssMB, below.RssMB), max(u.OwnMB, below.OwnMB), max(u.RssMaxMB, below.RssMaxMB)
		}
	}
	return u, nil
}

// ChildrenOf lists a process's children that run; each of its threads has its own.
func ChildrenOf(dir string) ([]int, error) {
	lists, err := filepath.Glob(filepath.Join(dir, "task", "*", "children"))
	if err != nil {
		return nil, err
	}
	var out []int
	for _, list := range lists {
		b, err := os.ReadFile(list)
		if errors.Is(err, os.ErrNotExist) || errors.Is(err, syscall.ESRCH) {
			continue // the thread has ended
		} else if err != nil {
			return nil, err
		}
		for _, word := range bytes.Fields(b) {
			pid, err := strconv.Atoi(string(word))
			if err != nil {
				return nil, fmt.Errorf("%s: %w", list, err)
			}
			out = append(out, pid)
		}
	}
	return out, nil
}

// Account is the usage of a world's processes, of which some may be gone.
type Account struct {
	procs  []*devcluster.Proc
	Buried map[*devcluster.Proc]bool
	lost   Usage // of runs that have ended
}

func NewAccount(procs []*devcluster.Proc) *Account {
	return &Account{procs: procs, Buried: map[*devcluster.Proc]bool{}}
}

// Bury takes the account of a process that is about to be killed.
func (a *Account) Bury(p *devcluster.Proc) error {
	u, err := UsageOf([]int{p.PID()})
	if err != nil {
		return err
	}
	a.Buried[p] = true
	a.lost.CpuS += u.CpuS
	a.lost.RssMaxMB = max(a.lost.RssMaxMB, u.RssMaxMB)
	return nil
}

func (a *Account) Usage() (Usage, error) {
	living := slices.DeleteFunc(slices.Clone(a.procs), func(p *devcluster.Proc) bool { return a.Buried[p] })
	u, err := UsageOf(PidsOf(living))
	if err != nil {
		return u, err
	}
	// The server's peak is that of packing the artifact, before anything is measured.
	movers, err := UsageOf(PidsOf(slices.DeleteFunc(living, func(p *devcluster.Proc) bool { return p.Role == starling.RoleServer })))
	u.CpuS += a.lost.CpuS
	u.RssMaxMB = max(movers.RssMaxMB, a.lost.RssMaxMB)
	return u, err
}

func PidsOf(procs []*devcluster.Proc) []int {
	var out []int
	for _, p := range procs {
		out = append(out, p.PID())
	}
	return out
}

// ticksPerS is the unit of times in /proc, fixed on Linux (USER_HZ).
const ticksPerS = 100

func cpuSeconds(stat string) (float64, error) {
	b, err := os.ReadFile(stat)
	if err != nil {
		return 0, err
	}
	fields := bytes.Fields(b[bytes.LastIndexByte(b, ')')+1:]) // the name may hold anything
	var ticks int64
	for _, i := range []int{11, 12, 13, 14} { // utime, stime, cutime, cstime
		if i >= len(fields) {
			return 0, fmt.Errorf("%s: too short", stat)
		}
		n, err := strconv.ParseInt(string(fields[i]), 10, 64)
		if err != nil {
			return 0, fmt.Errorf("%s: %w", stat, err)
		}
		ticks += n
	}
	return float64(ticks) / ticksPerS, nil
}

func ResidentMB(status string) (now, own, high float64, err error) {
	b, err := os.ReadFile(status)
	if err != nil {
		return 0, 0, 0, err
	}
	for line := range bytes.Lines(b) {
		var kb float64
		if n, _ := fmt.Sscanf(string(line), "VmRSS: %f kB", &kb); n == 1 {
			now = kb / 1024
		}
		if n, _ := fmt.Sscanf(string(line), "RssAnon: %f kB", &kb); n == 1 {
			own = kb / 1024
		}
		if n, _ := fmt.Sscanf(string(line), "VmHWM: %f kB", &kb); n == 1 {
			high = kb / 1024
		}
	}
	return now, own, high, nil
}

// IdleRSS measures the largest resident memory by role, in MB, settle after the start.
func IdleRSS(ctx context.Context, w *devcluster.World, settle time.Duration) (map[starling.Role]float64, error) {
	if retry.Sleep(ctx, settle) != nil {
		return nil, ctx.Err()
	}
	out := map[starling.Role]float64{}
	for _, r := range starling.Roles {
		u, err := UsageOf(PidsOf(w.WithRole(r)))
		if err != nil {
			return nil, err
		}
		if u.RssMB > 0 {
			out[r] = u.RssMB
		}
	}
	return out, nil
}

func UsageOfEach(procs []*devcluster.Proc) ([]Usage, error) {
	out := make([]Usage, len(procs))
	for i, p := range procs {
		var err error
		if out[i], err = UsageOf([]int{p.PID()}); err != nil {
			return nil, err
		}
	}
	return out, nil
}

// cost is what this process has used.
type cost struct {
	Cpu   time.Duration
	RssMB float64 // at most, 10^6 bytes
}

func OwnCost() (cost, error) {
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		return cost{}, fmt.Errorf("what this process has used: %w", err)
	}
	return cost{
		Cpu:   time.Duration(u.Utime.Nano() + u.Stime.Nano()),
		RssMB: float64(u.Maxrss) * 1024 / 1e6, // Linux counts KiB
	}, nil
}
