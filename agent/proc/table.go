package proc

import (
	"bytes"
	"encoding/binary"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

const (
	settledAge   = time.Minute           // a process gets its mark and its variables when it starts
	clockTick    = 10 * time.Millisecond // the unit of times in /proc/PID/stat
	listingBytes = 32 << 10
	kernelThread = 0x200000 // PF_KTHREAD
	unknownInode = 1        // listed if the kernel could not allocate one
)

// processID identifies a process even if its PID is reused: the next one's directory in /proc has another inode.
type processID struct {
	pid   int
	inode uint64
}

// evidence is a file of a process that can show that it belongs to an app.
type evidence int

const (
	limitsFile evidence = iota
	environFile
	evidenceKinds
)

// processTable lists the host's processes, and remembers which of their files name no app. Reading those files is most
// of the cost of a scan. It has at most one entry for each process.
type processTable struct {
	minAge time.Duration

	mu      sync.Mutex
	entries map[processID]tableEntry
}

type tableEntry struct {
	started   time.Duration // since boot
	child     bool          // of this process, which may not have finished starting it
	kernel    bool          // a kernel thread, whose environment cannot be read
	unrelated [evidenceKinds]bool
}

// hostProcesses is shared by all trees, since its entries hold for every app.
var hostProcesses = newProcessTable(settledAge)

func newProcessTable(minAge time.Duration) *processTable {
	return &processTable{minAge: minAge, entries: map[processID]tableEntry{}}
}

// list returns all processes, and forgets those that have exited.
func (t *processTable) list() ([]processID, error) {
	all, err := listProcesses()
	if err != nil {
		return nil, err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	live := make(map[processID]tableEntry, len(t.entries))
	for _, id := range all {
		if e, ok := t.entries[id]; ok {
			live[id] = e
		}
	}
	t.entries = live
	return all, nil
}

// inspect calls read, unless that has reported before that the file names no app and the process was settled by then.
func (t *processTable) inspect(id processID, file evidence, read func() (unrelated bool)) {
	t.mu.Lock()
	e, known := t.entries[id]
	t.mu.Unlock()
	if e.unrelated[file] {
		return
	}
	var now unix.Timespec
	clockErr := unix.ClockGettime(unix.CLOCK_BOOTTIME, &now)
	unrelated := read()
	if clockErr != nil || id.inode <= unknownInode {
		return
	}
	if !known {
		if e, known = readEntry(id.pid); !known {
			return
		}
	}
	settled := !e.child && time.Duration(now.Nano())-e.started >= t.minAge
	e.unrelated[file] = settled && (unrelated || e.kernel)
	t.mu.Lock()
	defer t.mu.Unlock()
	t.entries[id] = e
}

// readEntry returns false if the process has exited.
func readEntry(pid int) (tableEntry, bool) {
	const parentField, flagsField, startField = 1, 6, 19 // counted from the state
	b, err := os.ReadFile(File(pid, "stat"))
	fields := strings.Fields(string(b[bytes.LastIndexByte(b, ')')+1:]))
	if err != nil || len(fields) <= startField {
		return tableEntry{}, false
	}
	ticks, err := strconv.ParseInt(fields[startField], 10, 64)
	e := tableEntry{started: time.Duration(ticks) * clockTick, child: fields[parentField] == strconv.Itoa(os.Getpid())}
	flags, flagsErr := strconv.ParseUint(fields[flagsField], 10, 64)
	e.kernel = flagsErr == nil && flags&kernelThread != 0
	return e, err == nil && ticks > 0 // some sandboxes report no start times
}

// listProcesses reads /proc with getdents64(2), because package os does not return inodes.
func listProcesses() (all []processID, err error) {
	const lengthAt, nameAt = 16, 19 // in struct linux_dirent64
	dir, err := os.Open("/proc")
	if err != nil {
		return nil, err
	}
	defer dir.Close()
	buf := make([]byte, listingBytes)
	for {
		n, err := unix.Getdents(int(dir.Fd()), buf)
		if err != nil || n == 0 {
			return all, err
		}
		for rest := buf[:n]; len(rest) > 0; rest = rest[binary.NativeEndian.Uint16(rest[lengthAt:]):] {
			if pid, err := strconv.Atoi(unix.ByteSliceToString(rest[nameAt:])); err == nil {
				all = append(all, processID{pid, binary.NativeEndian.Uint64(rest)})
			}
		}
	}
}
