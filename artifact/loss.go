package artifact

import (
	"cmp"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"

	"golang.org/x/sys/unix"
)

// maxLostNames bounds the names that a Loss gives.
const maxLostNames = 5

// Loss is something that files of a tree had and an artifact does not carry, so that they
// are without it on machines.
type Loss struct {
	What  string
	Names []string // the first of them
	Count int
}

func (l Loss) String() string {
	names := strings.Join(l.Names, ", ")
	if more := l.Count - len(l.Names); more > 0 {
		names += fmt.Sprintf(" and %d more", more)
	}
	return l.What + ": " + names
}

// What is told as lost.
const (
	lostSetID        = "setuid, setgid and sticky bits"
	lostCapabilities = "file capabilities"
	lostACLs         = "access control lists"
	lostAttributes   = "extended attributes"
	lostOwners       = "owners that differ from the directory's"
	lostHardLinks    = "hard links, which become copies"
)

// losses gathers what a walk passes over. Safe for concurrent use: what it tells does not depend on who comes first.
type losses struct {
	top unix.Stat_t // of the tree's root: what all have in common is no loss

	mu     sync.Mutex
	byWhat map[string]*Loss
	links  []hardLink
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

// look notes what the entry base of the open directory dir, name in the tree, has beside its content and permissions.
func (l *losses) look(dir int, name, base string, st *unix.Stat_t) {
	special := st.Mode & (unix.S_ISUID | unix.S_ISGID | unix.S_ISVTX)
	kind := st.Mode & unix.S_IFMT
	if kind == unix.S_IFDIR {
		special &^= l.top.Mode & unix.S_ISGID // folders have it from the one above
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
	if kind == unix.S_IFREG && st.Size == 0 { // others are looked at when they are read
		l.lookAtEntry(dir, name, base)
	}
}

// lookAtEntry notes the attributes of the entry base of the open directory dir.
func (l *losses) lookAtEntry(dir int, name, base string) {
	var buf [4096]byte
	// By the directory's descriptor: one component, which cannot lead elsewhere.
	n, err := unix.Llistxattr(fmt.Sprintf("/proc/self/fd/%d/%s", dir, base), buf[:])
	l.lookAtAttributes(name, buf[:], n, err)
}

// lookAtFile notes the attributes of an open file or directory.
func (l *losses) lookAtFile(fd int, name string) {
	var buf [4096]byte
	n, err := unix.Flistxattr(fd, buf[:])
	l.lookAtAttributes(name, buf[:], n, err)
}

// lookAtAttributes takes an answer of listxattr(2). It passes over those that a machine gives every file by itself, such as
// SELinux' labels.
func (l *losses) lookAtAttributes(name string, buf []byte, n int, err error) {
	if err != nil || n <= 0 { // an error is that of a file system without attributes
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
	for what := range found {
		l.add(what, name)
	}
}

// list returns what was noted, once all is.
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
