package raftfsm

import (
	"bytes"
	"compress/flate"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/internal/base/lazyregexp"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// Bounds of a block.
const (
	MaxAuditTextBytes = 6 << 20 // inflated
	maxAuditHeadBytes = 16 << 10
)

var chainRE = lazyregexp.New(`^[a-z0-9-]{1,63}\.[0-9A-Za-z-]{1,40}$`)

// AuditBlock holds the entries First to Last of a chain. Entry hashes are computed on reading, because they would take
// more space than the rest.
type AuditBlock struct {
	starling.AuditMark
	Prev   starling.Digest `json:"prev"`             // hash of the entry before First
	At     time.Time       `json:"at"`               // when it was made
	Size   int             `json:"size"`             // of the text
	Packed bool            `json:"packed,omitempty"` // final: it will not be merged into a later block
	Data   []byte          `json:"data"`             // lines of JSON, deflated (RFC 1951)
	Head   json.RawMessage `json:"head"`             // the line with a server's signature for Last
}

// Bytes returns the size that counts towards the retention limit.
func (b *AuditBlock) Bytes() int64 { return int64(len(b.Data) + len(b.Head)) }

// Text returns the entries without their hashes, one a line.
func (b *AuditBlock) Text() ([]byte, error) {
	if b.Size < 1 || b.Size > MaxAuditTextBytes {
		return nil, b.corrupt("size out of bounds")
	}
	text := make([]byte, b.Size)
	if _, err := io.ReadFull(flate.NewReader(bytes.NewReader(b.Data)), text); err != nil {
		return nil, b.corrupt(err.Error())
	}
	return text, nil
}

// Lines calls f with each entry in export format; line is valid until f returns. A line ends with the SHA-256 of
// everything before `,"hash"`, which in turn ends with the previous line's hash.
func (b *AuditBlock) Lines(f func(seq uint64, hash starling.Digest, line []byte)) error {
	text, err := b.Text()
	if err != nil {
		return err
	}
	var line []byte
	seq, hash := b.First, b.Prev
	for entry := range bytes.Lines(text) {
		line = fmt.Appendf(line[:0], `%s,"prev":"%s"`, bytes.TrimSuffix(entry, []byte("}\n")), hash)
		hash = starling.DigestOf(line)
		line = fmt.Appendf(line, `,"hash":"%s"}`+"\n", hash)
		f(seq, hash, line)
		seq++
	}
	if seq != b.Last+1 {
		return b.corrupt("entry count does not match")
	}
	return nil
}

func (b *AuditBlock) corrupt(why string) error {
	return fmt.Errorf("%w: entries %d to %d of audit chain %.120q: %s", starling.ErrCorrupt, b.First, b.Last, b.Chain, why)
}

// continues checks that b goes beyond a chain's end and agrees with it, unless it begins after a gap.
func (b *AuditBlock) continues(end starling.AuditMark) error {
	if !chainRE().MatchString(b.Chain) || b.First == 0 || len(b.Head) > maxAuditHeadBytes || len(b.Data) > MaxRecordBytes/2 {
		return b.corrupt("out of bounds")
	}
	joint, last := b.Prev, b.Prev
	err := b.Lines(func(seq uint64, hash starling.Digest, _ []byte) {
		if last = hash; seq == end.Last {
			joint = hash
		}
	})
	switch {
	case err != nil:
		return err
	case last != b.Hash:
		return b.corrupt("hash does not match")
	case b.Last <= end.Last || b.First <= end.Last+1 && joint != end.Hash:
		return fmt.Errorf("%w: entries %d to %d do not continue audit chain %s, which ends with %d", starling.ErrConflict, b.First, b.Last, b.Chain, end.Last)
	}
	return nil
}

// auditAppend adds a block and drops the blocks that it contains. For the current chain, it also removes the newly
// appended entries from the pending table.
func (t *tx) auditAppend(b *AuditBlock) (Result, error) {
	trail, own := t.auditTrail(), b.Region() == t.region
	if trail == nil {
		return Result{}, starling.ErrNoAudit
	}
	old, chain := get[AuditChain](t.reader, tableAuditChains, byID, strKey(b.Chain)), t.auditChain(b.Chain)
	if err := b.continues(chain.AuditMark); err != nil {
		return Result{}, err
	}
	gap := b.First > chain.Last+1 // only in a copy: its region has pruned the missing entries and all earlier ones
	if own && (gap || old == nil && b.Chain != trail.rec.Chain) {
		return Result{}, fmt.Errorf("%w: the audit trail does not continue at entry %d of %s", starling.ErrConflict, b.First, b.Chain)
	}
	if old == nil && !own {
		if err := mayAdd[AuditChain](t, tableAuditChains, "audit chain", b.Chain, maxAuditChains); err != nil {
			return Result{}, err
		}
	}
	for n := chain.Last; b.Chain == trail.rec.Chain && n < b.Last; n++ {
		waiting := get[starling.AuditEntry](t.reader, tableAuditWaiting, byID, nil)
		if waiting == nil {
			return Result{}, b.corrupt("more entries than were written")
		}
		drop(t, tableAuditWaiting, waiting)
	}
	for r := range scanBack[AuditBlock](t.reader, tableAuditBlocks, byID, strKey(b.Chain)) {
		if !gap && r.rec.Last < b.First {
			break
		}
		if !gap && r.rec.First < b.First {
			return Result{}, b.corrupt("the range starts inside a block")
		}
		chain.Bytes -= r.rec.Bytes()
		drop(t, tableAuditBlocks, r)
	}
	if chain.Bytes == 0 {
		chain.First = b.First
	}
	chain.Last, chain.Hash, chain.Bytes = b.Last, b.Hash, chain.Bytes+b.Bytes()
	put(t, tableAuditBlocks, nil, &row[AuditBlock]{rec: b})
	put(t, tableAuditChains, old, &row[AuditChain]{rec: &chain})
	return Result{}, nil
}

// auditPrune drops what the retention does not keep.
func (t *tx) auditPrune(*struct{}) (Result, error) {
	chains := collect(scan[AuditChain](t.reader, tableAuditChains, byID, nil))
	excess := t.auditExcess(t.now)
	for _, old := range chains {
		chain := *old.rec
		for _, r := range excess {
			if r.rec.Chain == chain.Chain {
				chain.First, chain.Bytes = r.rec.Last+1, chain.Bytes-r.rec.Bytes()
				drop(t, tableAuditBlocks, r)
			}
		}
		put(t, tableAuditChains, old, &row[AuditChain]{rec: &chain})
	}
	return Result{}, nil
}

// AuditExceeds reports whether there is something to prune.
func (v View) AuditExceeds(now time.Time) bool { return len(v.auditExcess(now)) > 0 }

// auditExcess returns the blocks to drop, oldest first. The age limit spares blocks that a stream has yet to receive.
// The size limit does not.
func (r reader) auditExcess(now time.Time) (excess []*row[AuditBlock]) {
	trail := r.auditTrail()
	if trail == nil {
		return nil
	}
	var fronts []*row[AuditBlock]
	over := -trail.rec.MaxBytes
	for c := range scan[AuditChain](r, tableAuditChains, byID, nil) {
		over += c.rec.Bytes
		if b := r.auditBlockAfter(c.rec.Chain, 0); b != nil {
			fronts = append(fronts, b)
		}
	}
	streams := records(scan[AuditStream](r, tableAuditStreams, byID, nil))
	for len(fronts) > 0 {
		slices.SortStableFunc(fronts, func(a, b *row[AuditBlock]) int { return a.rec.At.Compare(b.rec.At) })
		oldest, b := fronts[0], fronts[0].rec
		fronts = fronts[1:]
		owed := b.Region() == r.region && slices.ContainsFunc(streams, func(s *AuditStream) bool { return s.Sent[b.Chain] < b.Last })
		if over <= 0 && (owed || now.Sub(b.At) <= trail.rec.MaxAge.D()) {
			continue
		}
		excess, over = append(excess, oldest), over-b.Bytes()
		if next := r.auditBlockAfter(b.Chain, b.Last); next != nil {
			fronts = append(fronts, next)
		}
	}
	return excess
}

func (r reader) auditBlockAfter(chain string, seq uint64) *row[AuditBlock] {
	for b := range scanFrom[AuditBlock](r, tableAuditBlocks, byID, newKey().str(chain).uint(seq+1)) {
		if b.rec.Chain != chain {
			break
		}
		if b.rec.Last > seq {
			return b
		}
	}
	return nil
}
