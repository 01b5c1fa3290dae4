//go:build linux

package imagediff

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// difference is a value that Starling and podman disagree about. An absent value is empty.
type difference struct {
	place, key, got, want string
	sample                *sample
}

type rule func(difference) bool

// accepted lists every known difference from Docker. docs/containers.md summarizes them.
var accepted = []struct {
	difference, reason string
	rules              []rule
}{
	{
		"The program is process 64, and `/dev/.starling` exists.",
		"Starling's init is process 1, unless `no_init` is set.",
		[]rule{machine(`Pid: 64, not 1|PPid: 1, not 0`).when(hasInit), machine(`\w+ /dev/\.starling.*`), in(check, `Pid: .*`)},
	}, {
		"`PORT` and `STARLING_*` are set, and the data directory is mounted at its host path.",
		"Every app has them.",
		[]rule{anywhere(`env (PORT|STARLING_\w+): .*, not `), machine(`\w+ /tmp/starling-dev-.*`)},
	}, {
		"The hostname is the host's, and `HOSTNAME` is set only with `container.port`.",
		"Servers such as Next.js would listen only on that address of the host.",
		[]rule{anywhere(`env HOSTNAME: , not .*`).when(func(d difference) bool { return !d.sample.private || d.place == workerHook })},
	}, {
		"`/.dockerenv` is missing.",
		"The runtime is not Docker.",
		[]rule{anywhere(`type /\.dockerenv: .*`)},
	}, {
		"Devices, and files with an owner of 67,108,864 or more, belong to user 65534.",
		"Their owners are outside the user namespace.",
		[]rule{machine(`owner /(high|dev/(full|mqueue|null|u?random|tty|zero)): (0|65534):65534, .*`)},
	}, {
		"`ulimit -x` is not unlimited.",
		"Linux ignores this limit, and Starling marks an app's processes with it.",
		[]rule{machine(`rlimit 10: .*`)},
	}, {
		"On workers, the hook's user owns every file and can write it. It has no supplementary groups. Setuid bits and extended attributes are dropped.",
		"The sandbox has one user, and needs no root.",
		[]rule{worker(`(owner .*|Groups): .*|(xattr|setcap) .*: , not .*|(write|content) .*, not Permission denied`), worker(`mode .*`).when(isDisowned)},
	}, {
		"On workers, user 1000 replaces root. `/etc/passwd` always has the user, and `$HOME` and `/tmp` exist.",
		"A script that runs as root would try to change its user or the owners of files, and fail.",
		[]rule{worker(`Uid: 1000 1000 1000 1000, not 0 0 0 0|stdout after setuid: , .*|\w+ /etc/passwd: .*`)},
	}, {
		"On workers, the hook is process 2, has no capabilities, seccomp profile, `/sys` or `/dev/mqueue`, and `shm_mb` has no effect. `CI`, `LANG`, `PWD` and `TMPDIR` are set.",
		"These are the settings and limits of the build sandbox.",
		[]rule{
			worker(`Pid: 2, .*|Cap\w+: 0+, .*|shm: 64 MB, .*|env (CI|LANG|PWD|TMPDIR): .*, not `),
			worker(`(PPid|leader|NoNewPrivs|Seccomp|rlimit [14]|read /sys|mode /dev/shm|\w+ /dev/(core|mqueue)): .*`),
		},
	}, {
		"On workers, `/cache` and `/home/build` exist, and the variables of builds are set unless the image sets them.",
		"Hooks that were written for 0.3.0 use them.",
		[]rule{worker(`env \w+: \S*=/cache(/[\w-]+)?, not |env (USER|GOFLAGS): .*, not |(type|mode) /(cache|home/build): .*, not `)},
	}, {
		"A parent directory that a layer omits keeps its mode and owner.",
		"Overlay drivers reset them, which can make `/tmp` read-only for the image's user.",
		[]rule{anywhere(`mode /implied: 775, .*`), machine(`owner /implied: 70:0, .*`)},
	}, {
		"On workers, a parent directory that a layer omits stays a symlink, and link counts omit deleted names.",
		"Layers are applied to one directory, as by Docker's vfs driver.",
		[]rule{worker(`\w+ (/lib|(/usr)?/lib/added): .*`), worker(`inode .*`).when(lostALink)},
	},
}

func (d difference) String() string { return fmt.Sprintf("%s: %s, not %s", d.key, d.got, d.want) }

func (d difference) isAccepted() bool {
	for _, row := range accepted {
		if slices.ContainsFunc(row.rules, func(r rule) bool { return r(d) }) {
			return true
		}
	}
	return false
}

// anywhere accepts the differences whose String matches a pattern.
func anywhere(pattern string) rule {
	re := regexp.MustCompile("^(" + pattern + ")$")
	return func(d difference) bool { return re.MatchString(d.String()) }
}

func (r rule) when(also rule) rule { return func(d difference) bool { return r(d) && also(d) } }

func in(place, pattern string) rule {
	return anywhere(pattern).when(func(d difference) bool { return d.place == place })
}

func worker(pattern string) rule { return in(workerHook, pattern) }

func machine(pattern string) rule {
	return anywhere(pattern).when(func(d difference) bool { return d.place != workerHook })
}

func hasInit(d difference) bool { return d.place != release || !d.sample.noInit }

func lostALink(d difference) bool { return d.got == strings.Replace(d.want, "links 2", "links 1", 1) }

func isDisowned(d difference) bool {
	var mode int
	_, err := fmt.Sscanf(d.want, "%o", &mode)
	return err == nil && d.got == fmt.Sprintf("%o", mode&0o1777|0o600)
}
