package setup

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/starlingdeploy/starling/node/doctor"
	"github.com/starlingdeploy/starling/packaging/units"
	"github.com/starlingdeploy/starling/pkg/starling"
)

const (
	serviceUser = "starling"
	memberUnit  = "starling.service"
	machineUnit = "starling-machine.service"

	packagedBinary = "/usr/bin/starling"
	localBinary    = "/usr/local/bin/starling"
	sysctlFile     = "/etc/sysctl.d/50-starling.conf"
)

func command(ctx context.Context, argv ...string) error {
	if out, err := exec.CommandContext(ctx, argv[0], argv[1:]...).CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w: %s", strings.Join(argv, " "), err, bytes.TrimSpace(out))
	}
	return nil
}

// serviceGroup creates the service user if need be, and returns its group.
func serviceGroup(ctx context.Context) (int, error) {
	u, err := user.Lookup(serviceUser)
	if _, unknown := errors.AsType[user.UnknownUserError](err); unknown {
		if err = command(ctx, "useradd", "--system", "--user-group", "--home-dir", dataDir, "--shell", "/usr/sbin/nologin", serviceUser); err == nil {
			u, err = user.Lookup(serviceUser)
		}
	}
	if err != nil {
		return 0, err
	}
	return strconv.Atoi(u.Gid)
}

// raiseBuffers raises the kernel's socket buffer limits, and never lowers them. If it fails, the host check that
// follows warns.
func raiseBuffers() {
	for _, name := range []string{"/proc/sys/net/core/rmem_max", "/proc/sys/net/core/wmem_max"} {
		if text, err := os.ReadFile(name); err == nil {
			if have, err := strconv.Atoi(strings.TrimSpace(string(text))); err == nil && have < doctor.SocketBufferBytes {
				_ = os.WriteFile(name, []byte(strconv.Itoa(doctor.SocketBufferBytes)), 0o644)
			}
		}
	}
}

// logTail returns the end of a unit's log since a time, for an error message.
func logTail(ctx context.Context, unit string, since time.Time) string {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 5*time.Second)
	defer cancel()
	_ = command(ctx, "journalctl", "--sync") // if it fails, only the last lines may be missing
	out, err := exec.CommandContext(ctx, "journalctl", "--quiet", "--output=cat", "--lines=5", fmt.Sprint("--since=@", since.Unix()), "_SYSTEMD_UNIT="+unit).Output()
	if err != nil || len(out) == 0 {
		return "" // the caller's advice names the journal
	}
	return "; its log ends with:\n" + strings.TrimSpace(string(out))
}

func (h *Host) unitPath(unit string) string { return h.path("/etc/systemd/system/" + unit) }

// installBinary returns the binary for the units. One that is not installed is copied, with the package's kernel settings.
func installBinary() (string, error) {
	self, err := os.Executable()
	if err != nil || self == packagedBinary {
		return self, err
	}
	if self != localBinary {
		program, err := os.ReadFile(self)
		if err == nil {
			err = writeFile(localBinary, program, 0o755, -1)
		}
		if err != nil {
			return "", err
		}
	}
	if err := os.MkdirAll(filepath.Dir(sysctlFile), 0o755); err != nil {
		return "", err
	}
	return localBinary, writeFile(sysctlFile, units.Sysctl, 0o644, -1)
}

// installUnits writes the package's units with this host's paths.
func (h *Host) installUnits(ctx context.Context, r *record) error {
	if h.NoStart {
		return nil
	}
	binary, err := installBinary()
	if err != nil {
		return err
	}
	write := func(unit string, text []byte, config string) error {
		return writeFile(h.unitPath(unit), []byte(renderUnit(text, binary, config)), 0o644, -1)
	}
	if r.isMember() {
		err = write(memberUnit, units.Member, h.etc(agentFile))
	}
	if config, _ := h.machinePaths(r); r.has(starling.RoleMachine) {
		err = errors.Join(err, write(machineUnit, units.Machine, config))
	}
	return errors.Join(err, command(ctx, "systemctl", "daemon-reload"))
}

func (h *Host) removeUnits(ctx context.Context) (err error) {
	if h.NoStart {
		return nil
	}
	for _, unit := range []string{memberUnit, machineUnit} {
		if removeErr := os.Remove(h.unitPath(unit)); !errors.Is(removeErr, os.ErrNotExist) {
			err = errors.Join(err, removeErr)
		}
	}
	return errors.Join(err, command(ctx, "systemctl", "daemon-reload"))
}
