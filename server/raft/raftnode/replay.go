package raftnode

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"strconv"
	"sync/atomic"

	"github.com/hashicorp/raft"
)

// appliedFile holds the index and term of the last applied entry, and their CRC-32, in big-endian order. It is
// never synced: an old or damaged one only means that less is replayed before there is a leader.
const (
	appliedFile  = "applied"
	appliedBytes = 8 + 8 + 4
)

// replayFSM lets a restarted server regain its state without a quorum. hashicorp/raft forgets the commit index, and
// applies nothing after the snapshot until a leader tells it. replayFSM records how far it has applied, replays that
// far at a start, and skips those entries when Raft delivers them.
type replayFSM struct {
	raft.FSM
	file *os.File
	log  *slog.Logger

	replayed  uint64        // entries up to this one are in the state already
	delivered atomic.Uint64 // the last entry from Raft
	failing   bool          // the last write of the file failed
}

// replay restores the newest snapshot and applies the entries known to be committed. If it leaves replayed at 0,
// restoring the snapshot is left to Raft.
func (f *replayFSM) replay(dir string, st *stores) (err error) {
	if f.file, err = os.OpenFile(filepath.Join(dir, appliedFile), os.O_RDWR|os.O_CREATE, 0o600); err != nil {
		return err
	}
	last := f.lastApplied(st.logs)
	if last == 0 {
		return f.file.Truncate(0) // a stale record must not match an entry of a later log
	}
	snapshots, err := st.snaps.List()
	if err != nil {
		return err
	}
	var covered uint64
	if len(snapshots) > 0 {
		if covered = snapshots[0].Index; covered >= last {
			return nil
		}
		_, rd, err := st.snaps.Open(snapshots[0].ID)
		if err == nil {
			err = f.FSM.Restore(rd)
		}
		if err != nil {
			f.log.Warn("cannot restore the newest snapshot; the log will be applied once there is a leader", "error", err)
			return nil
		}
	}
	for i := covered + 1; i <= last; i++ {
		var l raft.Log
		if err := st.logs.GetLog(i, &l); err != nil {
			return fmt.Errorf("replay log entry %d: %w", i, err)
		}
		if l.Type == raft.LogCommand {
			f.FSM.Apply(&l)
		}
	}
	f.replayed = last
	return nil
}

// lastApplied returns the recorded index, or 0 unless the log holds that very entry.
func (f *replayFSM) lastApplied(logs raft.LogStore) uint64 {
	var b [appliedBytes]byte
	if _, err := f.file.ReadAt(b[:], 0); err != nil || crc32.ChecksumIEEE(b[:16]) != binary.BigEndian.Uint32(b[16:]) {
		return 0
	}
	index, term := binary.BigEndian.Uint64(b[:]), binary.BigEndian.Uint64(b[8:])
	first, firstErr := logs.FirstIndex()
	last, lastErr := logs.LastIndex()
	var l raft.Log
	if firstErr != nil || lastErr != nil || index < first || index > last || logs.GetLog(index, &l) != nil || l.Term != term {
		return 0
	}
	return index
}

func (f *replayFSM) Apply(l *raft.Log) any {
	defer f.delivered.Store(l.Index)
	if l.Index <= f.replayed {
		return nil
	}
	result := f.FSM.Apply(l)
	b := binary.BigEndian.AppendUint64(make([]byte, 0, appliedBytes), l.Index)
	b = binary.BigEndian.AppendUint64(b, l.Term)
	_, err := f.file.WriteAt(binary.BigEndian.AppendUint32(b, crc32.ChecksumIEEE(b)), 0)
	if err != nil && !f.failing {
		f.log.Warn("cannot record the applied index", "error", err)
	}
	f.failing = err != nil
	return result
}

// Snapshot refuses while the state is ahead of Raft, which would label the snapshot with too low an index.
func (f *replayFSM) Snapshot() (raft.FSMSnapshot, error) {
	if f.delivered.Load() < f.replayed {
		return nil, raft.ErrNothingNewToSnapshot
	}
	return f.FSM.Snapshot()
}

func (f *replayFSM) Restore(rc io.ReadCloser) error {
	if err := f.FSM.Restore(rc); err != nil {
		return err
	}
	f.replayed = 0
	return nil
}

func (f *replayFSM) close() error {
	if f.file == nil {
		return nil
	}
	return f.file.Close()
}

// CaughtUp reports whether, at some time since its start, this server had applied all that a leader told it is committed.
func (n *Node) CaughtUp() bool {
	if n.caughtUp.Load() {
		return true
	}
	commit := n.raft.CommitIndex()
	snapshot, err := strconv.ParseUint(n.raft.Stats()["last_snapshot_index"], 10, 64)
	if err != nil || commit == 0 {
		return false
	}
	for i := commit; i > max(snapshot, n.fsm.delivered.Load()); i-- { // Raft delivers only commands
		var l raft.Log
		if n.stores.bolt.GetLog(i, &l) != nil || l.Type == raft.LogCommand {
			return false
		}
	}
	n.caughtUp.Store(true)
	return true
}
