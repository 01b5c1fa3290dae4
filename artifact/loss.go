package artifact

import (
	"cmp"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"

	"golang.org/x/sys/unix"

	"github.com/starlingdeploy/starling/internal/base/namelist"
)

// maxLostNames bounds Loss.Names.
const maxLostNames = 5

// Loss describes one kind of file metadata, such as setuid bits, that the packed files had but an artifact cannot
// store. The deployed files lack it. What names the metadata, and Count is the number of affected entries.
type Loss struct {
	What  string
	Names []string // the first five affected paths, sorted
	Count int
}

func (l Loss) String() string { return l.What + ": " + namelist.Of(l.Names, l.Count) }

// Values of Loss.What.
const (
	lostSetID        = "setuid, setgid and sticky bits"
	lostCapabilities = "file capabilities"
	lostACLs         = "access control lists"
	lostAttributes   = "extended attributes"
	lostOwners       = "owners that differ from the directory's"
	lostHardLinks    = "hard links, which become copies"
)

// losses collects the metadata that packing drops. It is safe for concurrent use, and its result does not depend on the
// order of calls.
type losses struct {
	top unix.Stat_t // the tree's root; an owner or setgid bit shared with it is not reported

	mu     sync.Mutex
	byWhat map[string]*Loss
	links  []hardLink

	attributed sync.Map // paths whose attributes are counted: an incremental Pack may open a file twice
}

// hardLink is a file that has other names too, maybe outside the tree.
type hardLink struct {
	dev, inode uint64
	name       string
}

func newLosses(root *os.File) (*losses, error) {
	l := &losses{byWhat: map[string]*Loss{}}
	return l, unix.Fstat(int(root.Fd()), &l.top)
}

func (l *losses) add(what, name string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	loss := l.byWhat[what]
	if loss == nil {
		loss = &Loss{What: what}
		l.byWhat[what] = loss
	}
	loss.Count++
	at, _ := slices.BinarySearch(loss.Names, name)
	if at < maxLostNames {
		loss.Names = slices.Insert(loss.Names, at, name)
		loss.Names = loss.Names[:min(len(loss.Names), maxLostNames)]
	}
}

// look records the unsupported metadata of the entry base in the open directory dir. name is its path in the tree.
func (l *losses) look(dir int, name, base string, st *unix.Stat_t) {
	special := st.Mode & (unix.S_ISUID | unix.S_ISGID | unix.S_ISVTX)
	kind := st.Mode & unix.S_IFMT
	if kind == unix.S_IFDIR {
		special &^= l.top.Mode & unix.S_ISGID // directories inherit setgid from their parent
	}
	if special != 0 {
		l.add(lostSetID, name)
	}
	if st.Uid != l.top.Uid || st.Gid != l.top.Gid {
		l.add(lostOwners, name)
	}
	if st.Nlink > 1 && kind == unix.S_IFREG {
		l.mu.Lock()
		l.links = append(l.links, hardLink{st.Dev, st.Ino, name})
		l.mu.Unlock()
	}
	if kind == unix.S_IFREG && st.Size == 0 { // other files are inspected when they are read
		l.lookAtEntry(dir, name, base)
	}
}

// lookAtEntry notes the attributes of the entry base of the open directory dir.
func (l *losses) lookAtEntry(dir int, name, base string) {
	var buf [4096]byte
	// Going through the directory's descriptor leaves one path component, which cannot escape the tree.
	n, err := unix.Llistxattr(fmt.Sprintf("/proc/self/fd/%d/%s", dir, base), buf[:])
	l.lookAtAttributes(name, buf[:], n, err)
}

// lookAtFile notes the attributes of an open file or directory.
func (l *losses) lookAtFile(fd int, name string) {
	var buf [4096]byte
	n, err := unix.Flistxattr(fd, buf[:])
	l.lookAtAttributes(name, buf[:], n, err)
}

// lookAtAttributes records the result of listxattr(2). It ignores attributes that the system sets on every file, such
// as SELinux labels.
func (l *losses) lookAtAttributes(name string, buf []byte, n int, err error) {
	if err != nil || n <= 0 { // an error means that the file system has no extended attributes
		return
	}
	found := map[string]bool{}
	for attr := range strings.SplitSeq(strings.TrimSuffix(string(buf[:n]), "\x00"), "\x00") {
		switch {
		case attr == "security.capability":
			found[lostCapabilities] = true
		case strings.HasPrefix(attr, "system.posix_acl_"):
			found[lostACLs] = true
		case strings.HasPrefix(attr, "user."):
			found[lostAttributes] = true
		}
	}
	if len(found) == 0 {
		return
	}
	if _, counted := l.attributed.LoadOrStore(name, true); counted {
		return
	}
	for what := range found {
		l.add(what, name)
	}
}

// list returns the losses. Call it after all entries have been inspected.
func (l *losses) list() []Loss {
	order := func(a, b hardLink) int {
		return cmp.Or(cmp.Compare(a.dev, b.dev), cmp.Compare(a.inode, b.inode), cmp.Compare(a.name, b.name))
	}
	slices.SortFunc(l.links, order)
	for i := 1; i < len(l.links); i++ {
		if before := l.links[i-1]; before.dev == l.links[i].dev && before.inode == l.links[i].inode {
			l.add(lostHardLinks, l.links[i].name)
		}
	}
	var out []Loss
	for _, loss := range l.byWhat {
		for i, name := range loss.Names {
			loss.Names[i] = fmt.Sprintf("%.200s", name)
		}
		out = append(out, *loss)
	}
	slices.SortFunc(out, func(a, b Loss) int { return cmp.Compare(a.What, b.What) })
	return out
}
