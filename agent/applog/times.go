package applog

import (
	"encoding/binary"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sort"
	"strings"
	"time"
)

// A log file holds exactly what the app printed. Times are in an index for each file, named by fileID so that it survives rotation.
// A record is added for the first write in each second: the offset and the Unix time, as big-endian 64-bit numbers.
const timeRecordBytes = 16

func timesDir(log string) string { return strings.TrimSuffix(log, ".log") + "-times" }

func timesPath(log string, f *os.File) string {
	return filepath.Join(timesDir(log), fileID(f))
}

// noteTime records that the next bytes are written now.
func (l *File) noteTime(now time.Time) error {
	if l.noted == now.Unix() {
		return nil
	}
	l.noted = now.Unix()
	path, flags := timesPath(l.Path, l.f), os.O_WRONLY|os.O_CREATE|os.O_APPEND
	if l.size == 0 {
		flags |= os.O_TRUNC
	}
	if err := os.Mkdir(filepath.Dir(path), 0o750); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	f, err := os.OpenFile(path, flags, 0o640)
	if err != nil {
		return err
	}
	_, err = f.Write(binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil, uint64(l.size)), uint64(now.Unix())))
	return errors.Join(err, f.Close())
}

// pruneTimes removes the indexes of log files that are gone.
func pruneTimes(log string) error {
	dir := timesDir(log)
	indexes, err := os.ReadDir(dir) // first, so that a log that is created meanwhile keeps its index
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	files, listErr := (&Reader{Path: log}).files()
	defer closeExcept(nil, files)
	for _, index := range indexes {
		if listErr == nil && !slices.ContainsFunc(files, func(f *os.File) bool { return fileID(f) == index.Name() }) {
			err = errors.Join(err, os.RemoveAll(filepath.Join(dir, index.Name())))
		}
	}
	return errors.Join(err, listErr)
}

// timeline answers when the bytes of one log file were written.
type timeline struct {
	index    *os.File // nil: the file has none
	records  int
	modified time.Time // of the log file

	from, to int64 // the range of offsets that the cached time applies to
	at       time.Time
}

func openTimeline(log string, f *os.File) *timeline {
	t := &timeline{}
	if info, err := f.Stat(); err == nil {
		t.modified = info.ModTime()
	}
	if index, err := os.Open(timesPath(log, f)); err == nil { // earlier releases wrote none
		t.index = index
		if info, err := index.Stat(); err == nil {
			t.records = int(info.Size() / timeRecordBytes)
		}
	}
	return t
}

func (t *timeline) close() {
	if t.index != nil {
		_ = t.index.Close() // only read
	}
}

func (t *timeline) record(i int) (offset int64, at time.Time) {
	var b [timeRecordBytes]byte
	if i < 0 {
		return 0, time.Time{}
	}
	if _, err := t.index.ReadAt(b[:], int64(i)*timeRecordBytes); err != nil {
		return 1 << 62, time.Time{}
	}
	return int64(binary.BigEndian.Uint64(b[:])), time.Unix(int64(binary.BigEndian.Uint64(b[8:])), 0)
}

// timeOf returns when the byte at an offset was written, or zero if that is unknown.
func (t *timeline) timeOf(offset int64) time.Time {
	if t.index != nil && (offset < t.from || offset >= t.to) {
		next := sort.Search(t.records, func(i int) bool { start, _ := t.record(i); return start > offset })
		t.from, t.at = t.record(next - 1)
		t.to, _ = t.record(next)
	}
	return t.at
}
