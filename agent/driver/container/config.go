package container

import (
	"cmp"
	"fmt"
	"path/filepath"

	"github.com/moby/profiles/seccomp"
	"github.com/opencontainers/runtime-spec/specs-go"
	"golang.org/x/term"
)

const defaultShmMB = 64 // as under Docker

// capabilities are Docker's defaults. They apply only in the container's user namespace.
var capabilities = []string{
	"CAP_AUDIT_WRITE", "CAP_CHOWN", "CAP_DAC_OVERRIDE", "CAP_FOWNER", "CAP_FSETID", "CAP_KILL", "CAP_MKNOD",
	"CAP_NET_BIND_SERVICE", "CAP_NET_RAW", "CAP_SETFCAP", "CAP_SETGID", "CAP_SETPCAP", "CAP_SETUID", "CAP_SYS_CHROOT",
}

// bind is a bind mount of a host directory or file into the container.
type bind struct {
	name   string // in the bundle
	target string
}

func (o *order) process(argv, env []string) *specs.Process {
	p := &specs.Process{User: o.User, Args: argv, Env: env, Cwd: o.WorkDir, Capabilities: &specs.LinuxCapabilities{Bounding: capabilities}}
	p.Terminal = term.IsTerminal(0) // the runtime connects it to a terminal of the container
	if o.User.UID == 0 {
		p.Capabilities.Effective, p.Capabilities.Permitted = capabilities, capabilities
	}
	return p
}

// runtimeConfig returns the config.json of a container.
func (o *order) runtimeConfig(process *specs.Process, binds []bind) (*specs.Spec, error) {
	ids := []specs.LinuxIDMapping{{HostID: uint32(IDs.First), Size: uint32(IDs.Count)}}
	shmSize := fmt.Sprintf("size=%dm", cmp.Or(o.ShmMB, defaultShmMB))
	spec := &specs.Spec{
		Version: "1.0.2", Process: process, Root: &specs.Root{Path: filepath.Join(bundleDir, rootName)},
		Mounts: []specs.Mount{
			{Destination: "/proc", Type: "proc", Source: "proc", Options: []string{"nosuid", "noexec", "nodev"}},
			{Destination: "/dev", Type: "tmpfs", Source: "tmpfs", Options: []string{"nosuid", "mode=755", "size=64m"}},
			{Destination: "/dev/pts", Type: "devpts", Source: "devpts", Options: []string{"nosuid", "noexec", "newinstance", "ptmxmode=0666", "mode=0620", "gid=5"}},
			{Destination: "/dev/shm", Type: "tmpfs", Source: "shm", Options: []string{"nosuid", "noexec", "nodev", "mode=1777", shmSize}},
			{Destination: "/dev/mqueue", Type: "mqueue", Source: "mqueue", Options: []string{"nosuid", "noexec", "nodev"}},
			// A user namespace can mount sysfs only with a network of its own.
			{Destination: "/sys", Type: "bind", Source: "/sys", Options: []string{"rbind", "nosuid", "noexec", "nodev", "ro"}},
		},
		Linux: &specs.Linux{
			UIDMappings: ids, GIDMappings: ids,
			Namespaces: []specs.LinuxNamespace{
				{Type: specs.UserNamespace}, {Type: specs.PIDNamespace}, {Type: specs.MountNamespace}, {Type: specs.IPCNamespace},
			},
			MaskedPaths: []string{
				"/proc/acpi", "/proc/asound", "/proc/interrupts", "/proc/kcore", "/proc/keys", "/proc/latency_stats", "/proc/sched_debug",
				"/proc/scsi", "/proc/timer_list", "/proc/timer_stats", "/sys/devices/virtual/powercap", "/sys/firmware",
			},
			ReadonlyPaths: []string{"/proc/bus", "/proc/fs", "/proc/irq", "/proc/sys", "/proc/sysrq-trigger"},
		},
	}
	for _, b := range binds { // the launcher has set their flags, and a user namespace cannot clear them
		spec.Mounts = append(spec.Mounts, specs.Mount{Destination: b.target, Type: "bind", Source: filepath.Join(bundleDir, b.name), Options: []string{"bind"}})
	}
	var err error
	spec.Linux.Seccomp, err = seccomp.GetDefaultProfile(spec)
	return spec, err
}
