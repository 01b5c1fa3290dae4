package rig

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"syscall"
	"time"

	"github.com/prometheus/procfs"

	"github.com/starlingdeploy/starling/agent/proc"
	"github.com/starlingdeploy/starling/internal/base/retry"
	"github.com/starlingdeploy/starling/internal/devcluster"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// Usage is what processes have used.
type Usage struct {
	CpuS     float64 // with all that they have started
	RssMB    float64 // now, the largest of them
	OwnMB    float64 // of it what is no file's, the largest of them
	RssMaxMB float64 // high-water mark, the largest of them
}

// UsageOfProcess returns the usage of one process. Its CPU time includes that of its children that have exited.
func UsageOfProcess(pid int) (Usage, error) {
	p, err := procfs.NewProc(pid)
	if err != nil {
		return Usage{}, err
	}
	stat, statErr := p.Stat()
	status, statusErr := p.NewStatus()
	return Usage{
		CpuS:  stat.CPUTime() + float64(stat.CUTime+stat.CSTime)/ticksPerS,
		RssMB: float64(status.VmRSS) / (1 << 20), OwnMB: float64(status.RssAnon) / (1 << 20), RssMaxMB: float64(status.VmHWM) / (1 << 20),
	}, errors.Join(statErr, statusErr)
}

// UsageOf returns the usage of processes and their descendants.
func UsageOf(pids []int) (u Usage, _ error) {
	add := func(more Usage) {
		u = Usage{u.CpuS + more.CpuS, max(u.RssMB, more.RssMB), max(u.OwnMB, more.OwnMB), max(u.RssMaxMB, more.RssMaxMB)}
	}
	for _, pid := range pids {
		own, err := UsageOfProcess(pid)
		if err != nil {
			return u, err
		}
		add(own)
		for _, child := range proc.ChildrenOf(pid) {
			if below, err := UsageOf([]int{child}); err == nil { // otherwise it has ended, and counts for its parent
				add(below)
			}
		}
	}
	return u, nil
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
