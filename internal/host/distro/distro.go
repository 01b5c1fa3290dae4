// Package distro detects the host's Linux distribution, and returns shell commands that work on it. They must be run as root.
package distro

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// System is the root directory of a host's files.
type System string

// This is the host of this process.
const This System = "/"

func (s System) path(name string) string { return filepath.Join(string(s), name) }

// read returns "" for a file that cannot be read. That is normal, because most of these files exist on only some distributions.
func (s System) read(name string) string {
	text, _ := os.ReadFile(s.path(name))
	return strings.TrimSpace(string(text))
}

func (s System) has(name string) bool {
	_, err := os.Lstat(s.path(name))
	return err == nil
}

// isLike reports whether os-release(5) names a distribution as this one, or as its origin.
func (s System) isLike(ids ...string) bool {
	for line := range strings.Lines(s.read("/etc/os-release")) {
		key, value, _ := strings.Cut(line, "=")
		named := strings.Fields(strings.Trim(value, "\"'\n"))
		if (key == "ID" || key == "ID_LIKE") && slices.ContainsFunc(named, func(id string) bool { return slices.Contains(ids, id) }) {
			return true
		}
	}
	return false
}

// Install returns the command that installs a package, or an instruction if the distribution is unknown.
func (s System) Install(name string) string {
	switch {
	case s.isLike("debian", "ubuntu"):
		return "apt-get update && apt-get install -y " + name // cloud images have no current lists
	case s.isLike("rhel", "fedora"):
		return "dnf install -y " + name
	}
	return "install the package " + name
}

// StartNTP returns the command that starts an NTP client, and installs one if there is none.
func (s System) StartNTP() string {
	const start = "timedatectl set-ntp true"
	if clients, _ := os.ReadDir(s.path("/usr/lib/systemd/ntp-units.d")); len(clients) > 0 {
		return start
	}
	return s.Install("chrony") + " && " + start
}

// OpenPorts returns the command that opens ports such as 7471/udp in the host's firewall, or "" if it finds none that is on.
func (s System) OpenPorts(ports []string) string {
	switch {
	case s.has("/run/firewalld"):
		return "firewall-cmd --permanent --add-port=" + strings.Join(ports, " --add-port=") + " && firewall-cmd --reload"
	case strings.Contains("\n"+s.read("/etc/ufw/ufw.conf"), "\nENABLED=yes"):
		return "ufw allow " + strings.Join(ports, " && ufw allow ")
	}
	return ""
}

// SetSysctl returns the command that applies settings such as a.b=1, now and at each boot. Its file is read after the distribution's.
func SetSysctl(topic string, settings ...string) string {
	return fmt.Sprintf(`printf '%%s\n' %s >%[2]s && sysctl -p %[2]s`, strings.Join(settings, " "), "/etc/sysctl.d/zz-starling-"+topic+".conf")
}
