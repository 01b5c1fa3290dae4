package audit

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/pki"
	"github.com/starlingdeploy/starling/raftfsm"
)

const batchBytes = 256 << 10 // no more blocks are added to a batch of this size

// Batch holds the entries First to Last of a chain, one per line, followed by the head that signs them.
type Batch struct {
	starling.AuditMark
	Lines []byte
}

// NextBatch returns a chain's oldest retained entries after seq, or nil if there are none.
func NextBatch(v raftfsm.View, chain string, seq uint64) (*Batch, error) {
	var out Batch
	var signed []byte
	for b := range v.AuditBlocks(chain, seq) {
		if out.First == 0 {
			out.First = max(b.First, seq+1)
		}
		err := b.Lines(func(n uint64, _ starling.Digest, line []byte) {
			if n > seq {
				out.Lines = append(out.Lines, line...)
			}
		})
		if err != nil {
			return nil, err
		}
		out.Chain, out.Last, out.Hash, signed = chain, b.Last, b.Hash, b.Head
		if len(out.Lines) >= batchBytes {
			break
		}
	}
	if out.Lines == nil {
		return nil, nil
	}
	out.Lines = append(append(out.Lines, signed...), '\n')
	return &out, nil
}

// Export writes all chains in v, followed by a signed head that proves the export complete.
func Export(w io.Writer, v raftfsm.View, c *pki.Credentials, now time.Time) error {
	sum, chains := sha256.New(), v.AuditMarks("")
	for _, m := range chains {
		for seq := uint64(0); ; {
			b, err := NextBatch(v, m.Chain, seq)
			if err != nil {
				return err
			}
			if b == nil {
				break
			}
			if _, err := io.MultiWriter(w, sum).Write(b.Lines); err != nil {
				return err
			}
			seq = b.Last
		}
	}
	return head{At: now, Chains: chains, End: true, Sum: starling.Digest(sum.Sum(nil))}.write(w, c)
}

// Head writes a signed line that identifies the last entry of each chain of the signer's region.
func Head(w io.Writer, v raftfsm.View, c *pki.Credentials, now time.Time) error {
	return head{At: now, Chains: v.AuditMarks(c.Identity.Region), End: true}.write(w, c)
}

func (h head) write(w io.Writer, c *pki.Credentials) error {
	line, err := h.sign(c)
	if err == nil {
		_, err = w.Write(append(line, '\n'))
	}
	return err
}

// List returns the newest f.Limit entries of all chains that match f, newest first.
func List(ctx context.Context, v raftfsm.View, f starling.AuditFilter) ([]starling.AuditEntry, error) {
	var out []starling.AuditEntry
	for _, m := range v.AuditMarks("") {
		enough := len(out) + f.Limit
		for b := range v.AuditBlocksBack(m.Chain) {
			if len(out) >= enough || b.At.Before(f.Since) || ctx.Err() != nil {
				break
			}
			text, err := b.Text()
			if err != nil {
				return nil, err
			}
			for _, line := range slices.Backward(slices.Collect(bytes.Lines(text))) {
				if !bytes.Contains(line, []byte(f.App)) || f.Refused && !bytes.Contains(line, []byte(starling.AuditRefused)) {
					continue // far cheaper than to decode it
				}
				var e starling.AuditEntry
				if err := json.Unmarshal(line, &e); err != nil {
					return nil, fmt.Errorf("read audit chain %s: %w", m.Chain, err)
				}
				if f.Match(&e) {
					out = append(out, e)
				}
			}
		}
		slices.SortStableFunc(out, func(a, b starling.AuditEntry) int { return b.At.Compare(a.At) })
		out = out[:min(len(out), f.Limit)]
	}
	return out, ctx.Err()
}
