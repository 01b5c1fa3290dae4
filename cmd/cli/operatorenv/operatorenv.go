// Package operatorenv keeps a region's servers in operator.env, so that the file works when the first host is gone.
//
// They are in a variable of their own, because scripts use STARLING_ADDR as one URL.
package operatorenv

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"

	"github.com/starlingdeploy/starling/internal/host/hostaddr"
)

const (
	// Name is the file's name. The file is in the directory of the CA certificate.
	Name = "operator.env"
	// Variable lists servers, separated by commas. It applies only if STARLING_ADDR is the first of them.
	// If that server is down, it is repeated at the end and tried last.
	Variable = "STARLING_SERVERS"
	// Local is the server on this host.
	Local = "https://localhost:7470"
)

var (
	serversLine = regexp.MustCompile(`(?m)^export ` + Variable + `='(.*)'\n`)
	plainURL    = regexp.MustCompile(`^https://[\w.:\[\]-]+$`) // safe within a shell's quotes
)

// Text returns the content of a new operator.env.
func Text(addr, caFile, token string) []byte {
	return fmt.Appendf(nil, "export STARLING_ADDR=%s\nexport STARLING_CACERT=%s\nexport STARLING_TOKEN=%s\n", addr, caFile, token)
}

// File is an operator.env that a command's settings came from.
type File struct {
	path, text, addr string
}

// Find returns the file beside a CA certificate if it has this address and token, and nil otherwise.
func Find(addr, caFile, token string) *File {
	path := filepath.Join(filepath.Dir(caFile), Name)
	if caFile == "" || token == "" {
		return nil
	}
	text, err := os.ReadFile(path) // most users have none, or may not read it
	if err != nil || !strings.Contains(string(text), "STARLING_ADDR="+addr+"\n") || !strings.Contains(string(text), "STARLING_TOKEN="+token+"\n") {
		return nil
	}
	return &File{path, string(text), addr}
}

// Servers returns the list in the file, or "".
func (f *File) Servers() string {
	if m := serversLine.FindStringSubmatch(f.text); m != nil {
		return m[1]
	}
	return ""
}

// Save records the URLs of the servers that are up and down, unless they are there already.
// A user who may only read the file leaves it to its owner, which is not an error.
func (f *File) Save(up, down []string) error {
	others := slices.Concat(slices.Sorted(slices.Values(up)), slices.Sorted(slices.Values(down)))
	others = slices.DeleteFunc(others, func(u string) bool { return u == f.addr || !plainURL.MatchString(u) })
	list := f.addr + "," + strings.Join(others, ",")
	if !slices.Contains(up, f.addr) && f.firstIsAddress() {
		list += "," + f.addr
	}
	if len(others) == 0 || list == f.Servers() || !plainURL.MatchString(f.addr) {
		return nil
	}
	text := strings.TrimRight(serversLine.ReplaceAllLiteralString(f.text, ""), "\n")
	err := rewrite(f.path, fmt.Appendf(nil, "%s\nexport %s='%s'\n", text, Variable, list))
	if errors.Is(err, os.ErrPermission) || errors.Is(err, syscall.EROFS) {
		return nil
	}
	return err
}

// firstIsAddress reports whether the file names a server by IP address. A name may be that of a load balancer.
func (f *File) firstIsAddress() bool { return f.first().IsValid() }

func (f *File) first() netip.Addr {
	addr, _ := netip.ParseAddrPort(strings.TrimPrefix(f.addr, "https://")) // not valid for a name
	return addr.Addr()
}

// HostHasMoved reports whether the file is still beside its server's agent file, on a host that no longer has its address.
func (f *File) HostHasMoved() bool {
	_, err := os.Stat(filepath.Join(filepath.Dir(f.path), "agent.hcl"))
	return err == nil && f.firstIsAddress() && !f.first().IsLoopback() && !hostaddr.Assigned(f.first())
}

// Failover returns the addresses to try for addr, in order.
func Failover(addr, list string) string {
	rest, applies := strings.CutPrefix(list, addr+",")
	switch {
	case !applies:
		return addr
	case strings.HasSuffix(rest, ","+addr):
		return rest
	}
	return list
}
