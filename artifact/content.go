package artifact

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"os"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"github.com/starlingdeploy/starling/internal/host/fsutil"
	"github.com/starlingdeploy/starling/internal/host/stableread"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// Read-ahead limits. Opening a small file takes longer than reading it, so several goroutines read small files ahead,
// in batches.
const (
	contentReaders = 4
	batchesAhead   = 2 * contentReaders
	batchBytes     = 256 << 10
	batchFiles     = 128
	smallFileBytes = 64 << 10 // larger files are not read ahead
)

// content is an io.Reader over the concatenated regular files of a tree. It fails if a file no longer matches what the
// walk recorded.
type content struct {
	ctx   context.Context
	files []starling.File // files not yet assigned to a batch
	lost  *losses

	jobs  chan *batch // to the readers
	ahead []*batch    // in the order of the files; the first is being read from
	free  [][]byte    // batch buffers for reuse
	large largeFile
}

// batch is a run of small files, or one large one.
type batch struct {
	files []starling.File
	large bool
	data  []byte        // unconsumed content of the small files
	buf   []byte        // backing buffer of data
	err   error         // error from reading the files
	ready chan struct{} // closed once data and err are set
}

// newContent starts the reader goroutines in g. They stop reading when ctx ends, and exit after close. The content
// starts at offset skip of the first file.
func newContent(ctx context.Context, g *errgroup.Group, root *os.Root, files []starling.File, skip int64, lost *losses, verify verifier) *content {
	c := &content{ctx: ctx, files: files, lost: lost, jobs: make(chan *batch, batchesAhead)}
	c.large = largeFile{at: openat{root: root}, lost: lost, skip: skip, verify: verify}
	if skip > 0 {
		c.ahead, c.files = []*batch{{files: files[:1], large: true}}, files[1:]
	}
	for range contentReaders {
		g.Go(func() (err error) {
			at := openat{root: root}
			defer func() { err = errors.Join(err, at.close()) }()
			for b := range c.jobs {
				if b.err = ctx.Err(); b.err == nil {
					b.err = b.read(&at, lost, verify)
				}
				close(b.ready)
			}
			return nil
		})
	}
	return c
}

// Read implements io.Reader.
func (c *content) Read(p []byte) (int, error) {
	for {
		if err := c.ctx.Err(); err != nil {
			return 0, err
		}
		c.plan()
		if len(c.ahead) == 0 {
			return 0, io.EOF
		}
		n, err := c.ahead[0].copyTo(c, p)
		if n > 0 || err != nil {
			return n, err
		}
		if b := c.ahead[0]; b.buf != nil {
			c.free = append(c.free, b.buf)
		}
		c.ahead = c.ahead[1:]
	}
}

// copyTo copies the batch's next bytes to p. It returns 0 at the end of the batch.
func (b *batch) copyTo(c *content, p []byte) (int, error) {
	if b.large {
		return c.large.read(&b.files, p)
	}
	<-b.ready
	if b.err != nil {
		return 0, b.err
	}
	n := copy(p, b.data)
	b.data = b.data[n:]
	return n, nil
}

// plan queues batches until batchesAhead are pending.
func (c *content) plan() {
	for len(c.ahead) < batchesAhead {
		n, bytes := 0, int64(0)
		for n < len(c.files) && n < batchFiles && c.files[n].Size <= smallFileBytes && bytes+c.files[n].Size < batchBytes {
			bytes += c.files[n].Size
			n++
		}
		switch {
		case n > 0:
			b := &batch{files: c.files[:n], ready: make(chan struct{})}
			if last := len(c.free) - 1; last >= 0 {
				b.buf, c.free = c.free[last], c.free[:last]
			}
			c.ahead = append(c.ahead, b)
			c.jobs <- b // never blocks: the capacity is batchesAhead
		case len(c.files) > 0:
			n = 1
			c.ahead = append(c.ahead, &batch{files: c.files[:1], large: true})
		default:
			return
		}
		c.files = c.files[n:]
	}
}

// close ends the readers, after which nothing may be read.
func (c *content) close() error {
	close(c.jobs)
	return c.large.close()
}

// read reads a run of small files.
func (b *batch) read(at *openat, lost *losses, verify verifier) error {
	if b.buf == nil {
		b.buf = make([]byte, batchBytes)
	}
	end := 0
	for i := range b.files {
		f := &b.files[i]
		if f.Size == 0 {
			continue
		}
		if err := readSmall(at, f, b.buf[end:], lost, verify); err != nil {
			return err
		}
		end += int(f.Size)
	}
	b.data = b.buf[:end]
	return nil
}

// readSmall reads a whole file into buf, which needs one spare byte to detect that the file has grown.
func readSmall(at *openat, f *starling.File, buf []byte, lost *losses, verify verifier) (err error) {
	fd, err := openToRead(at, f.Path)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, unix.Close(fd)) }()
	guard, err := verify.begin(fd, f.Path)
	if err != nil {
		return err
	}
	buf = buf[:f.Size+1]
	for got := 0; ; {
		n, err := readFrom(fd, f.Path, buf[got:])
		if err != nil {
			return err
		}
		asked := len(buf) - got
		if got += n; got > int(f.Size) || n == 0 && got < int(f.Size) {
			return changed(f.Path)
		}
		if n < asked && got == int(f.Size) {
			lost.lookAtFile(fd, f.Path)
			guard.Add(buf[:got])
			return verify.check(guard, f.Path)
		}
	}
}

// openToRead opens a file without blocking, in case it has been replaced by a FIFO.
func openToRead(at *openat, name string) (fd int, err error) {
	return at.open(name, unix.O_RDONLY|unix.O_NONBLOCK, 0)
}

func readFrom(fd int, name string, p []byte) (n int, err error) {
	err = fsutil.IgnoringEINTR(func() error {
		n, err = unix.Read(fd, p)
		return err
	})
	if err != nil {
		return 0, &fs.PathError{Op: "read", Path: name, Err: err}
	}
	return n, nil
}

// largeFile streams large files, one at a time.
type largeFile struct {
	at   openat
	lost *losses
	name string // of the open file
	fd   int    // its descriptor; 0: none is open
	left int64  // bytes of it still to come
	skip int64  // offset at which to start in the next file

	verify verifier
	guard  *stableread.Guard // of the open file
}

// read continues the open file, or opens the file in next. It returns 0 at the end of the file.
func (l *largeFile) read(next *[]starling.File, p []byte) (int, error) {
	if l.fd == 0 {
		if len(*next) == 0 {
			return 0, nil
		}
		if err := l.open(&(*next)[0]); err != nil {
			return 0, err
		}
		*next = nil
	}
	want := min(int64(len(p)), l.left+1) // the extra byte detects EOF or growth
	n, err := readFrom(l.fd, l.name, p[:want])
	if err != nil {
		return 0, err
	}
	if int64(n) > l.left || n == 0 && l.left > 0 {
		return 0, changed(l.name)
	}
	l.guard.Add(p[:n])
	if l.left -= int64(n); l.left == 0 && int64(n) < want {
		return n, errors.Join(l.verify.check(l.guard, l.name), l.closeFile())
	}
	return n, nil
}

func (l *largeFile) open(f *starling.File) (err error) {
	if l.fd, err = openToRead(&l.at, f.Path); err != nil {
		l.fd = 0
		return err
	}
	l.name, l.left = f.Path, f.Size
	var st unix.Stat_t
	if err := unix.Fstat(l.fd, &st); err != nil {
		return &fs.PathError{Op: "stat", Path: f.Path, Err: err}
	}
	if st.Mode&unix.S_IFMT != unix.S_IFREG || st.Size != f.Size {
		return changed(f.Path)
	}
	if l.skip > 0 {
		if _, err := unix.Seek(l.fd, l.skip, io.SeekStart); err != nil {
			return &fs.PathError{Op: "seek", Path: f.Path, Err: err}
		}
		l.left, l.skip = l.left-l.skip, 0
	}
	l.lost.lookAtFile(l.fd, f.Path)
	l.guard, err = l.verify.begin(l.fd, f.Path)
	return err
}

func (l *largeFile) closeFile() error {
	if l.fd == 0 {
		return nil
	}
	err := unix.Close(l.fd)
	l.fd = 0
	return err
}

func (l *largeFile) close() error { return errors.Join(l.closeFile(), l.at.close()) }
