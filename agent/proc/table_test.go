package proc

import (
	"os"
	"slices"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

func listedID(t *testing.T, table *processTable, pid int) processID {
	t.Helper()
	all, err := table.list()
	i := slices.IndexFunc(all, func(id processID) bool { return id.pid == pid })
	if err != nil || i < 0 {
		t.Fatalf("process %d is not listed: %v", pid, err)
	}
	return all[i]
}

func TestOnlySettledUnrelatedProcessesAreSkipped(t *testing.T) {
	child, _ := begin(t, "echo ready; exec sleep 1000")
	for name, c := range map[string]struct {
		pid       int
		minAge    time.Duration
		related   bool
		nextInode uint64
		nextFile  evidence
		wantReads int
	}{
		"settled":      {pid: os.Getpid(), wantReads: 1},
		"young":        {pid: os.Getpid(), minAge: 24 * time.Hour, wantReads: 2},
		"own child":    {pid: child.Pid, wantReads: 2},
		"of an app":    {pid: os.Getpid(), related: true, wantReads: 2},
		"reused PID":   {pid: os.Getpid(), nextInode: 1, wantReads: 2},
		"another file": {pid: os.Getpid(), nextFile: environFile, wantReads: 2},
	} {
		table, reads := newProcessTable(c.minAge), 0
		read := func() bool { reads++; return !c.related }
		id := listedID(t, table, c.pid)
		table.inspect(id, limitsFile, read)
		id.inode += c.nextInode
		if table.inspect(id, c.nextFile, read); reads != c.wantReads {
			t.Errorf("%s: %d reads, want %d", name, reads, c.wantReads)
		}
	}
}

func TestExitedProcessesAreForgotten(t *testing.T) {
	p, _ := begin(t, "echo ready; exec sleep 1000")
	table := newProcessTable(0)
	table.inspect(listedID(t, table, p.Pid), environFile, func() bool { return true })
	if err := p.Stop(unix.SIGKILL, 0); err != nil || len(table.entries) != 1 {
		t.Fatalf("entries %v: %v", table.entries, err)
	}
	if _, err := table.list(); err != nil || len(table.entries) != 0 {
		t.Errorf("entries %v: %v", table.entries, err)
	}
}

func BenchmarkLook(b *testing.B) {
	for name, tree := range map[string]Tree{"app": {App: "/app"}, "tree": {App: "/app", TreeID: NewTree("/app")}} {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				if _, err := tree.Look(); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
