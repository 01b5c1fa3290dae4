package container

import (
	"errors"
	"io"
	"io/fs"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/starlingdeploy/starling/agent/netns"
)

const (
	hostAlias = "host.docker.internal"
	// generatedSuffix names the copy that shows whether the container has edited a file.
	generatedSuffix = ".generated"
)

// hostFiles gives the container its files for name resolution. They are in its scratch directory, where Refresh finds them.
func (m *mounter) hostFiles(o *order) {
	files, err := etcFiles(o.Network != nil)
	m.err = errors.Join(m.err, err)
	for name, text := range files {
		if m.err != nil {
			return
		}
		file, target := filepath.Join(o.scratchOf(os.Getpid()), name), filepath.Join(m.dir, name)
		m.err = errors.Join(os.WriteFile(file, []byte(text), 0o644), os.Chmod(file, 0o644), os.Chown(file, IDs.First, IDs.First),
			os.WriteFile(file+generatedSuffix, []byte(text), 0o600), os.WriteFile(target, nil, 0o600))
		m.mount(file, target, "", unix.MS_BIND, "")
		m.binds = append(m.binds, bind{name, "/etc/" + name})
	}
}

func (o *order) scratchOf(launcher int) string {
	return filepath.Join(o.Store, scratchDir, scratchName(launcher))
}

// Refresh implements driver.Launcher.
func (c *Container) Refresh(pid int) error {
	files, err := etcFiles(c.spec.Port != 0)
	dir := c.order.scratchOf(pid)
	for name, text := range files {
		if failed := updateUnlessEdited(filepath.Join(dir, name), text); !errors.Is(failed, fs.ErrNotExist) { // it is starting, or has exited
			err = errors.Join(err, failed)
		}
	}
	return err
}

// updateUnlessEdited writes in place, because the file is mounted.
func updateUnlessEdited(name, text string) error {
	generated, err := os.ReadFile(name + generatedSuffix)
	if err != nil || string(generated) == text {
		return err
	}
	f, err := os.OpenFile(name, os.O_RDWR|unix.O_NONBLOCK, 0) // the container could hold a lease
	if err != nil {
		return err
	}
	defer f.Close()
	if now, err := io.ReadAll(io.LimitReader(f, int64(len(generated))+1)); err != nil || !slices.Equal(now, generated) {
		return err
	}
	if _, err := f.WriteAt([]byte(text), 0); err != nil {
		return err
	}
	return errors.Join(f.Truncate(int64(len(text))), os.WriteFile(name+generatedSuffix, []byte(text), 0o600))
}

// etcFiles derives the container's files from the host's, by name in /etc.
func etcFiles(private bool) (map[string]string, error) {
	hostname, err := os.Hostname()
	if err != nil {
		return nil, err
	}
	files := map[string]string{"hostname": hostname + "\n"}
	for _, name := range []string{"hosts", "resolv.conf"} {
		if text, err := os.ReadFile("/etc/" + name); err == nil {
			files[name] = string(text)
		} else if !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
	}
	if !private {
		files["hosts"] = sharedHosts(files["hosts"], hostname)
	} else {
		files["hosts"], files["resolv.conf"] = privateHosts(files["hosts"], hostname), privateResolver(files["resolv.conf"])
	}
	return files, nil
}

func wordsOf(line string) []string {
	line, _, _ = strings.Cut(line, "#")
	return strings.Fields(line)
}

// sharedHosts adds the names that the host may resolve by other means than its hosts file.
func sharedHosts(hosts, hostname string) string {
	missing := []string{"localhost", hostname}
	for line := range strings.Lines(hosts) {
		words := wordsOf(line)
		missing = slices.DeleteFunc(missing, func(name string) bool { return slices.Contains(words, name) })
	}
	if len(missing) == 0 {
		return hosts
	}
	return hosts + "\n127.0.0.1\t" + strings.Join(missing, " ") + "\n"
}

// privateHosts keeps the host's entries. Its names for its own loopback address still lead to the host.
func privateHosts(hosts, hostname string) string {
	lines := []string{"127.0.0.1\tlocalhost", "::1\tlocalhost ip6-localhost ip6-loopback", netns.ContainerAddress + "\t" + hostname, netns.HostAddress + "\t" + hostAlias}
	own := wordsOf(strings.Join(lines, " "))
	for line := range strings.Lines(hosts) {
		words := wordsOf(line)
		if len(words) < 2 {
			continue
		}
		address, names := words[0], slices.DeleteFunc(words[1:], func(name string) bool { return slices.Contains(own, name) })
		if len(names) == 0 {
			continue
		}
		if strings.HasPrefix(address, "127.") && !strings.HasPrefix(names[0], "localhost") {
			if address != "127.0.0.1" { // it cannot be reached, and another service may listen at HostAddress
				continue
			}
			address = netns.HostAddress
		}
		lines = append(lines, address+"\t"+strings.Join(names, " "))
	}
	return strings.Join(lines, "\n") + "\n"
}

// privateResolver replaces the first IPv4 name server by the address that follows it, and omits those that cannot be reached.
func privateResolver(conf string) string {
	lines, first := []string{"nameserver " + netns.ResolverAddress}, true
	for line := range strings.Lines(conf) {
		words := wordsOf(line)
		if len(words) < 2 {
			continue
		}
		keep := words[0] != "nameserver"
		if ip, err := netip.ParseAddr(words[1]); !keep && err == nil && ip.Is4() {
			keep, first = !first && !ip.IsLoopback(), false
		}
		if keep {
			lines = append(lines, strings.Join(words, " "))
		}
	}
	return strings.Join(lines, "\n") + "\n"
}
