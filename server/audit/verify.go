package audit

import (
	"bufio"
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/internal/config/input"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/pki"
	"github.com/starlingdeploy/starling/raftfsm"
)

// Verifier checks exports, streams and heads, individually and against each other. It works offline, and uses 32 bytes
// of memory per entry.
type Verifier struct {
	Trust   *pki.Trust
	Repeats bool // allow duplicate entries, which a receiver gets after a retry
	Open    bool // do not require a head that confirms the end of the trail

	chains map[string]*chain
	claims []claim
}

// Span is the verified range of one chain.
type Span struct {
	starling.AuditMark
	CompleteAt time.Time `json:"complete_at,omitzero"` // when a server confirmed that it had no later entries; zero: never
	Retired    bool      `json:"retired,omitempty"`    // its end is signed only under a retired CA
	Known      uint64    `json:"known,omitempty"`      // an entry beyond Last that a takeover or restore has seen
}

type chain struct {
	Span
	hashes  []starling.Digest // starting with the entry before First
	signed  uint64            // the last entry that its own region has signed
	current uint64            // the last entry signed under a current CA, by any region
	where   string            // FILE:LINE of entry Last
}

// claim is a line's assertion about a chain. Finish checks it after all input has been read.
type claim struct {
	starling.AuditMark
	where   string
	end     time.Time // time of the head; zero: the claim comes from an entry's follows field
	current bool
}

func broken(where string, err error) error {
	return starling.Advise(fmt.Errorf("%s: %w", where, err), "keep the files as they are, and compare them with another copy: a new export, or what a stream has received")
}

// Read verifies one file. Pass several files oldest first.
func (v *Verifier) Read(name string, r io.Reader) error {
	if v.chains == nil {
		v.chains = map[string]*chain{}
	}
	in := bufio.NewScanner(r)
	in.Buffer(nil, raftfsm.MaxAuditTextBytes)
	sum, seen, ended, n := sha256.New(), map[string]uint64{}, false, 1
	for ; in.Scan(); n++ {
		var err error
		line, where := in.Bytes(), fmt.Sprintf("%s:%d", name, n)
		switch {
		case n == 1 && input.Marked(line):
			err = errors.New("it was re-saved as UTF-16 or with a byte-order mark: convert it to plain UTF-8")
		case ended:
			err = errors.New("a line was inserted after the end of the export")
		case bytes.HasPrefix(line, []byte(headPrefix)):
			ended, err = v.head(where, line, starling.Digest(sum.Sum(nil)))
		default:
			err = v.entry(where, line, seen)
		}
		if err != nil {
			return broken(where, cmp.Or(in.Err(), err)) // prefer the read error: a broken connection leaves a partial line
		}
		sum.Write(line)
		sum.Write([]byte{'\n'})
	}
	if err := in.Err(); err != nil {
		return fmt.Errorf("%s:%d: %w", name, n, err)
	}
	if n == 1 {
		return broken(name, errors.New("it is empty"))
	}
	return nil
}

// entry verifies an entry line. seen holds each chain's last sequence number in this file.
func (v *Verifier) entry(where string, line []byte, seen map[string]uint64) error {
	var e struct {
		Chain   string               `json:"chain"`
		Seq     uint64               `json:"seq"`
		Follows []starling.AuditMark `json:"follows"`
		Prev    starling.Digest      `json:"prev"`
		Hash    starling.Digest      `json:"hash"`
	}
	if err := json.Unmarshal(line, &e); err != nil || e.Seq == 0 {
		return errors.New("not an audit entry: the line was changed or inserted")
	}
	if text, ok := bytes.CutSuffix(line, fmt.Appendf(nil, `,"hash":"%s"}`, e.Hash)); !ok || starling.DigestOf(text) != e.Hash {
		return fmt.Errorf("entry %d was changed: it does not match its hash", e.Seq)
	}
	c := v.chains[e.Chain]
	if c == nil {
		c = &chain{hashes: []starling.Digest{e.Prev}}
		c.AuditMark = starling.AuditMark{Chain: e.Chain, First: e.Seq, Last: e.Seq - 1, Hash: e.Prev}
		v.chains[e.Chain] = c
	}
	before := cmp.Or(seen[e.Chain], c.Last)
	if v.Repeats {
		before = c.Last
	}
	switch {
	case e.Seq-1 > before:
		return fmt.Errorf("entries %d to %d were dropped before this line", before+1, e.Seq-1)
	case e.Seq < c.First:
		return fmt.Errorf("entry %d comes after entry %d: it was moved, or the files are not listed oldest first", e.Seq, c.First)
	case e.Seq <= c.Last && !c.has(e.Seq, e.Hash):
		return fmt.Errorf("there are two different entries %d: one was changed or inserted", e.Seq)
	case e.Seq <= seen[e.Chain] && !v.Repeats:
		return fmt.Errorf("entry %d was inserted a second time (--repeats allows duplicates, for entries received by syslog or a webhook)", e.Seq)
	case e.Seq > c.Last && e.Prev != c.Hash:
		return fmt.Errorf("entry %d does not follow from %s: one of the two was changed", e.Seq, c.where)
	case e.Seq > c.Last:
		c.hashes, c.Last, c.Hash, c.where = append(c.hashes, e.Hash), e.Seq, e.Hash, where
		for _, m := range e.Follows {
			v.claims = append(v.claims, claim{AuditMark: m, where: where})
		}
	}
	seen[e.Chain] = e.Seq
	return nil
}

func (c *chain) has(seq uint64, hash starling.Digest) bool {
	return seq >= c.First-1 && seq <= c.Last && c.hashes[seq-(c.First-1)] == hash
}

// head verifies a head line, and reports whether it ends an export. sum is the hash of the file's preceding lines.
func (v *Verifier) head(where string, line []byte, sum starling.Digest) (ended bool, err error) {
	var l headLine
	var h head
	if json.Unmarshal(line, &l) != nil || json.Unmarshal(l.Head, &h) != nil {
		return false, errors.New("this head was changed: it cannot be read")
	}
	if again, err := json.Marshal(l); err != nil || !bytes.Equal(again, line) {
		return false, errors.New("this head was changed: it is not in the format that servers write")
	}
	id, current, err := v.Trust.VerifyPastText(headContext, l.Head, l.Signature, l.Certificates, h.At)
	switch {
	case err != nil:
		return false, fmt.Errorf("this head was changed, or belongs to a different cluster than the CA file: %w", err)
	case !id.Has(starling.RoleServer):
		return false, fmt.Errorf("this head is signed by %s, which is not a server", id)
	case !h.Sum.IsZero() && h.Sum != sum:
		return false, errors.New("the export does not match the checksum in this line: lines were dropped or inserted")
	}
	for _, m := range h.Chains {
		switch c := v.chains[m.Chain]; {
		case h.End:
			v.claims = append(v.claims, claim{m, where, h.At, current})
		case id.Region != m.Region():
			return false, fmt.Errorf("%s has signed for region %s", id, m.Region())
		case c == nil || c.Last < m.Last:
			return false, fmt.Errorf("entries up to %d were dropped before this line", m.Last)
		case !c.has(m.Last, m.Hash):
			return false, fmt.Errorf("%s signed a different entry %d: an entry after entry %d was changed, and the hashes were recomputed", id, m.Last, c.signed)
		default:
			if c.signed = max(c.signed, m.Last); current {
				c.current = max(c.current, m.Last)
			}
		}
	}
	return !h.Sum.IsZero(), nil
}

// Finish checks that no entries are missing from the files read, and returns the verified range of each chain.
func (v *Verifier) Finish() ([]Span, error) {
	for _, m := range v.claims {
		if err := m.check(v.chains[m.Chain]); err != nil {
			return nil, broken(m.where, err)
		}
	}
	var spans []Span
	for _, name := range slices.Sorted(maps.Keys(v.chains)) {
		c := v.chains[name]
		switch {
		case c.signed < c.Last:
			return nil, broken(c.where, fmt.Errorf("no head signs entries %d to %d: they were inserted, or what followed was dropped", max(c.signed+1, c.First), c.Last))
		case c.CompleteAt.IsZero() && !v.Open:
			return nil, starling.Advise(fmt.Errorf("%s: cannot confirm that the trail ends with entry %d: later entries may have been dropped", c.where, c.Last),
				"an export confirms this in its last line; for a stream's files, add a file from starling audit head, or pass --open")
		}
		c.Retired = c.current < c.Last
		spans = append(spans, c.Span)
	}
	return spans, nil
}

// check checks a claim against its chain. c is nil if no entry of that chain was read.
func (m claim) check(c *chain) error {
	kept := !m.end.IsZero() && m.First <= m.Last
	switch {
	case c == nil && kept:
		return fmt.Errorf("entries %d to %d of %s were dropped", m.First, m.Last, m.Chain)
	case c == nil:
		return nil
	case kept && m.First < c.First:
		return fmt.Errorf("entries %d to %d of %s were dropped from the beginning", m.First, c.First-1, m.Chain)
	case m.Last > c.Last && m.end.IsZero(): // copies in two regions may differ in length for good
		c.Known = max(c.Known, m.Last)
	case m.Last > c.Last:
		return fmt.Errorf("entries %d to %d of %s were dropped from the end", c.Last+1, m.Last, m.Chain)
	case m.Last >= c.First-1 && !c.has(m.Last, m.Hash):
		return fmt.Errorf("entry %d of %s was different when this line was written: the chain was changed and re-signed", m.Last, m.Chain)
	}
	if m.end.After(c.CompleteAt) {
		c.CompleteAt = m.end
	}
	if m.current {
		c.current = max(c.current, m.Last)
	}
	return nil
}

// CheckBlock verifies a block that another region has sent.
func CheckBlock(trust *pki.Trust, b *raftfsm.AuditBlock) error {
	var lines []byte
	if err := b.Lines(func(_ uint64, _ starling.Digest, line []byte) { lines = append(lines, line...) }); err != nil {
		return err
	}
	v := Verifier{Trust: trust, Open: true}
	if err := v.Read("block", bytes.NewReader(append(lines, b.Head...))); err != nil {
		return err
	}
	spans, err := v.Finish()
	if err == nil && (len(spans) != 1 || spans[0].AuditMark != b.AuditMark) {
		return fmt.Errorf("a block of %.120q does not contain the entries it declares: %w", b.Chain, starling.ErrCorrupt)
	}
	return err
}
