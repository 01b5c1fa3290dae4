package audit

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/google/renameio/v2"

	"github.com/starlingdeploy/starling/internal/host/fsutil"
)

const maxFileBytes = 32 << 20 // size at which a new file is started

// Files writes chains to a directory, each entry exactly once. It recovers its position from the files, so a crash
// leaves no gap.
type Files struct {
	Dir  string
	ends map[string]fileEnd // by chain
}

type fileEnd struct {
	path string
	size int
	seq  uint64
}

// Last returns the sequence number of a chain's last written entry. It truncates a partial batch left by a crash.
func (f *Files) Last(chain string) (uint64, error) {
	end, ok := f.ends[chain]
	if ok {
		return end.seq, nil
	}
	if err := os.MkdirAll(f.Dir, 0o750); err != nil {
		return 0, err
	}
	files, err := os.ReadDir(f.Dir)
	if err != nil {
		return 0, err
	}
	for _, file := range slices.Backward(files) {
		if strings.HasPrefix(file.Name(), chain+".") && strings.HasSuffix(file.Name(), ".jsonl") {
			if end, err = truncateToLastHead(filepath.Join(f.Dir, file.Name())); err != nil {
				return 0, err
			}
			break
		}
	}
	if f.ends == nil {
		f.ends = map[string]fileEnd{}
	}
	f.ends[chain] = end
	return end.seq, nil
}

// truncateToLastHead truncates a file after its last complete head line.
func truncateToLastHead(path string) (fileEnd, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return fileEnd{}, err
	}
	size := len(text)
	for _, line := range slices.Backward(slices.Collect(bytes.Lines(text))) {
		var l struct {
			Head head `json:"head"`
		}
		if bytes.HasSuffix(line, []byte("\n")) && json.Unmarshal(line, &l) == nil && len(l.Head.Chains) == 1 {
			if size < len(text) {
				err = os.Truncate(path, int64(size))
			}
			return fileEnd{path, size, l.Head.Chains[0].Last}, err
		}
		size -= len(line)
	}
	return fileEnd{}, fmt.Errorf("%s has no signed head: move the file elsewhere", path)
}

// Append writes the batch that follows Last, durably.
func (f *Files) Append(b *Batch) (err error) {
	end := f.ends[b.Chain]
	delete(f.ends, b.Chain) // after a failure, Last rereads the file
	if end.path == "" || end.size >= maxFileBytes {
		end = fileEnd{path: filepath.Join(f.Dir, fmt.Sprintf("%s.%012d.jsonl", b.Chain, b.First))}
		err = errors.Join(renameio.WriteFile(end.path, b.Lines, 0o640, renameio.WithTempDir(f.Dir)), fsutil.SyncDir(f.Dir))
	} else {
		err = appendTo(end.path, b.Lines)
	}
	if err == nil {
		f.ends[b.Chain] = fileEnd{end.path, end.size + len(b.Lines), b.Last}
	}
	return err
}

func appendTo(path string, text []byte) error {
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		return err
	}
	_, err = file.Write(text)
	return errors.Join(err, file.Sync(), file.Close())
}
