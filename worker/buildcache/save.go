package buildcache

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"github.com/starlingdeploy/starling/pkg/starling"
)

const (
	uploads       = 2    // concurrent pack uploads, of 4 MiB each
	packsPerQuery = 1024 // digests per call of Store.Missing
)

// Store is where packs are kept.
type Store interface {
	// Missing returns those of the digests that it lacks.
	Missing(ctx context.Context, ds []starling.Digest) ([]starling.Digest, error)
	// Put keeps a chunk. It does not use data once it has returned.
	Put(ctx context.Context, d starling.Digest, data []byte) error
}

// Saved is the result of Save.
type Saved struct {
	Listing  *Listing
	NewBytes int64 // bytes of new, changed and repacked files
	Anew     bool  // no entry is untouched since the previous listing: the directory is new, or a build emptied it
}

// Save uploads the changes in dir since its previous listing old, or everything if old is nil. No build may use dir
// meanwhile. Save then resets the atimes of used files, so that the next Save can detect which were used again.
func Save(ctx context.Context, dir string, old *Listing, to Store) (*Saved, error) {
	if old == nil {
		old = &Listing{}
	}
	now, err := scan(ctx, dir)
	if err != nil {
		return nil, fmt.Errorf("save cache: %w", err)
	}
	tells, err := TellsUse(dir)
	if err != nil {
		return nil, fmt.Errorf("save cache: %w", err)
	}
	if !tells {
		for i := range now {
			now[i].used = true
		}
	}
	held, err := match(old, now, func(now, old *File) (bool, error) { return sameContent(ctx, dir, now, old) })
	if err != nil {
		return nil, fmt.Errorf("save cache: %w", err)
	}
	lost, err := lostPacks(ctx, old, to)
	if err != nil {
		return nil, fmt.Errorf("save cache: %w", err)
	}
	l, fresh := settle(old, now, held, lost)
	s := &Saved{Listing: l, Anew: !slices.ContainsFunc(now, func(s seen) bool { return s.touched <= old.TrueAt })}
	if s.NewBytes, err = pack(ctx, dir, l, fresh, to); err != nil {
		return nil, fmt.Errorf("save cache: %w", err)
	}
	for i := range now {
		if tells && now[i].used && now[i].kind() == unix.S_IFREG {
			if err := markUnused(dir, &now[i].File); err != nil {
				return nil, fmt.Errorf("save cache: %w", err)
			}
		}
	}
	return s, nil
}

// lostPacks returns the packs that a store no longer has.
func lostPacks(ctx context.Context, l *Listing, at Store) (map[starling.Digest]bool, error) {
	lost := map[starling.Digest]bool{}
	for packs := l.Packs; len(packs) > 0; {
		n := min(packsPerQuery, len(packs))
		ask := make([]starling.Digest, n)
		for i, p := range packs[:n] {
			ask[i] = p.Digest
		}
		packs = packs[n:]
		missing, err := at.Missing(ctx, ask)
		if err != nil {
			return nil, err
		}
		for _, d := range missing {
			lost[d] = true
		}
	}
	return lost, nil
}

// sameContent compares a touched file with its recorded hash. Some tools, such as Go, touch every file that they use.
func sameContent(ctx context.Context, dir string, now, old *File) (same bool, err error) {
	if err := ctx.Err(); err != nil {
		return false, err
	}
	f, err := open(dir, now)
	if err != nil {
		return false, err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	h := sha256.New()
	if _, err := io.Copy(h, f); err != nil {
		return false, err
	}
	return binary.BigEndian.Uint64(h.Sum(nil)) == old.Sum, nil
}

// open opens a file without updating its atime.
func open(dir string, f *File) (*os.File, error) {
	return os.OpenFile(filepath.Join(dir, f.Path), os.O_RDONLY|unix.O_NOFOLLOW|unix.O_NONBLOCK|unix.O_NOATIME, 0)
}

// packer fills packs with files and sends them off.
type packer struct {
	dir     string
	list    *Listing
	to      Store
	sending *errgroup.Group
	ctx     context.Context // of sending
	free    chan []byte
	bytes   int64

	buf []byte // the shared pack being filled; nil: none
}

// pack stores the content of those files of a listing that have none yet, and completes the listing.
func pack(ctx context.Context, dir string, l *Listing, fresh []int, to Store) (bytes int64, err error) {
	p := &packer{dir: dir, list: l, to: to, free: make(chan []byte, uploads+2)}
	for range cap(p.free) {
		p.free <- nil // made when first needed
	}
	p.sending, p.ctx = errgroup.WithContext(ctx)
	p.sending.SetLimit(uploads)
	err = p.all(fresh)
	if sent := p.sending.Wait(); sent != nil { // an upload error is the root cause
		err = sent
	}
	if len(l.Packs) > maxPacks {
		err = errors.Join(err, fmt.Errorf("more than %d packs", maxPacks))
	}
	return p.bytes, err
}

// all packs the given files. Large files go first, so that they do not interrupt a shared pack.
func (p *packer) all(fresh []int) error {
	for _, i := range fresh {
		if f := &p.list.Files[i]; f.Size > sharedBytes {
			if err := p.long(f); err != nil {
				return err
			}
		}
	}
	for _, i := range fresh {
		if f := &p.list.Files[i]; f.Size <= sharedBytes {
			if err := p.short(f); err != nil {
				return err
			}
		}
	}
	p.seal()
	return nil
}

func (p *packer) take() ([]byte, error) {
	select {
	case buf := <-p.free:
		if buf == nil {
			buf = make([]byte, starling.MaxChunkBytes)
		}
		return buf[:0], nil
	case <-p.ctx.Done():
		return nil, context.Cause(p.ctx)
	}
}

// short adds a file to the pack that is being filled.
func (p *packer) short(f *File) (err error) {
	if len(p.buf)+int(f.Size) > starling.MaxChunkBytes {
		p.seal()
	}
	if p.buf == nil {
		if p.buf, err = p.take(); err != nil {
			return err
		}
	}
	r, err := open(p.dir, f)
	if err != nil {
		return err
	}
	at := len(p.buf)
	p.buf = p.buf[:at+int(f.Size)]
	if err := errors.Join(readAll(r, p.buf[at:]), r.Close()); err != nil {
		return err
	}
	sum := sha256.Sum256(p.buf[at:])
	f.Sum, f.Pack, f.At = binary.BigEndian.Uint64(sum[:]), len(p.list.Packs), at
	return nil
}

// seal sends off the pack that is being filled, if there is one.
func (p *packer) seal() {
	if p.buf != nil {
		p.send(p.buf)
		p.buf = nil
	}
}

// long gives a file packs of its own.
func (p *packer) long(f *File) (err error) {
	r, err := open(p.dir, f)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, r.Close()) }()
	h := sha256.New()
	f.Pack, f.At = len(p.list.Packs), 0
	for left := f.Size; left > 0; {
		buf, err := p.take()
		if err != nil {
			return err
		}
		buf = buf[:min(left, starling.MaxChunkBytes)]
		if err := readAll(r, buf); err != nil {
			return err
		}
		h.Write(buf)
		left -= int64(len(buf))
		p.send(buf)
	}
	f.Sum = binary.BigEndian.Uint64(h.Sum(nil))
	return nil
}

// readAll fills buf; a file that has become shorter is an error.
func readAll(r io.Reader, buf []byte) error {
	_, err := io.ReadFull(r, buf)
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return fmt.Errorf("a file changed while being saved: %w", fs.ErrInvalid)
	}
	return err
}

// send adds a pack to the listing and uploads it in the background. It takes ownership of data.
func (p *packer) send(data []byte) {
	c := starling.Chunk{Digest: starling.DigestOf(data), Size: len(data)}
	p.list.Packs = append(p.list.Packs, c)
	p.bytes += int64(len(data))
	p.sending.Go(func() error {
		defer func() { p.free <- data }()
		return putMissing(p.ctx, p.to, c.Digest, data)
	})
}

// putMissing stores a chunk unless the store has it.
func putMissing(ctx context.Context, to Store, d starling.Digest, data []byte) error {
	missing, err := to.Missing(ctx, []starling.Digest{d})
	if err != nil || len(missing) == 0 {
		return err
	}
	return to.Put(ctx, d, data)
}
