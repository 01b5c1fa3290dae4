package scaffold

import (
	"cmp"
	"maps"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/starlingdeploy/starling/internal/base/lazyregexp"
	"github.com/starlingdeploy/starling/internal/builds/dockerfile"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// maxValueBytes bounds what one variable adds to a command.
const maxValueBytes = 256

var (
	checkURLRE    = lazyregexp.New(`(?:http://|[ "'])(?:localhost|127\.0\.0\.1|0\.0\.0\.0)(?::(\d+))?(/[\w./-]*)?(?:$|[ "';|)])`)
	healthPathRE  = lazyregexp.New(`(?i)health|ping|ready|live|status|heartbeat|/up$`) // other pages may redirect, which fails an HTTP check
	commandPortRE = lazyregexp.New(`(?: --port[ =]|[ =](?:0\.0\.0\.0|\[::\])?:)(\d+)\b`)
	loopbackRE    = lazyregexp.New(` (?:--host|--bind|--listen|-b)[ =](?:localhost|127\.0\.0\.1)\b`)
	ownInitRE     = lazyregexp.New(`^(?:/init|(?:/usr)?/sbin/init|\S*/systemd)(?: |$)|\bs6-svscan\b`)
	volumeWordRE  = lazyregexp.New(`[a-z][a-z0-9_-]{3,31}`) // longer than HCL's keyword "for"
)

// notHTTPPorts are the usual ones of SSH, mail, DNS, TLS, databases, message brokers and gRPC.
var notHTTPPorts = strings.Fields("21 22 25 53 110 143 389 443 465 587 636 993 995 1025 1433 1883 2222 3306 5432 5672 6379 8443 9443 11211 27017 50051")

// lastOperands returns those of a stage's last instruction of one kind, with the stage's variables expanded.
func lastOperands(s *dockerfile.Stage, command string) string {
	for _, in := range slices.Backward(s.Lineage()) {
		if in.Command == command {
			return os.Expand(strings.Join(in.Words, " "), func(reference string) string {
				name, otherwise, _ := strings.Cut(reference, ":-")
				value := cmp.Or(s.Env[name], otherwise, "$"+name)
				return value[:min(len(value), maxValueBytes)]
			})
		}
	}
	return ""
}

// inspectContainer finds the image's port, health route and volumes.
func (a *App) inspectContainer(f *dockerfile.File) {
	start := strings.TrimSpace(lastOperands(f.Target, "ENTRYPOINT") + " " + lastOperands(f.Target, "CMD"))
	var inCommand, checked, route string
	if m := commandPortRE().FindAllStringSubmatch(start, 2); len(m) == 1 {
		inCommand = m[0][1]
	}
	if m := checkURLRE().FindStringSubmatch(lastOperands(f.Target, "HEALTHCHECK")); m != nil && m[1]+m[2] != "" {
		checked, route = cmp.Or(m[1], "80"), m[2]
	}
	a.choosePort(a.exposedPorts(f.Target), inCommand, f.Target.Env["PORT"], f.Target.Env["HTTP_PORT"], checked)
	if checked == a.image.port && healthPathRE().MatchString(route) {
		a.health = route
	}
	a.plainTCP = a.health == "" && slices.Contains(notHTTPPorts, a.image.port)
	a.image.noInit = ownInitRE().MatchString(start)
	if start == "" {
		a.notef("The Dockerfile has no CMD or ENTRYPOINT. Unless its base image starts the app, set deploy.run.")
	} else if loopbackRE().MatchString(start) {
		a.notef("The image's command seems to listen on localhost. With container.port, it must listen on 0.0.0.0: change it in deploy.run.")
	}
	a.keepVolumes(f)
}

func isPort(text string) bool {
	n, err := strconv.ParseUint(text, 10, 16)
	return err == nil && n > 0
}

// exposedPorts returns the TCP ports and ranges of EXPOSE.
func (a *App) exposedPorts(s *dockerfile.Stage) (tcp []string) {
	var udp []string
	for _, in := range s.Lineage() {
		if in.Command != "EXPOSE" {
			continue
		}
		for word := range strings.FieldsSeq(strings.ToLower(strings.Join(in.Words, " "))) {
			port, protocol, _ := strings.Cut(word[strings.LastIndex(word, ":")+1:], "/")
			if protocol == "udp" {
				udp = append(udp, port)
			} else if port != "" && !slices.Contains(tcp, port) {
				tcp = append(tcp, port)
			}
		}
	}
	if len(udp) > 0 {
		a.notef("The image exposes UDP port %s, but with container.port only TCP is forwarded.", some(udp))
	}
	return tcp
}

// choosePort selects the main port. named are those that other instructions give, the most reliable first.
func (a *App) choosePort(exposed []string, named ...string) {
	web := slices.DeleteFunc(slices.Clone(exposed), func(port string) bool {
		return len(exposed) > 1 && (slices.Contains(notHTTPPorts, port) || slices.Contains(otherPorts, port))
	})
	if len(web) == 1 {
		named = append(named, web[0])
	} else if len(web) > 1 {
		named = append(named, "80")
	}
	i := slices.IndexFunc(named, func(port string) bool { return isPort(port) && (len(exposed) == 0 || slices.Contains(exposed, port)) })
	switch {
	case i < 0 && len(exposed) == 0:
		a.notef("The port is unknown: the Dockerfile exposes no TCP port, and init does not read its base image. " +
			"Set container.port, unless the app listens on $PORT. If it is no server, remove switch and the proxy and health blocks.")
	case i < 0:
		a.notef("The main port is unknown: the Dockerfile exposes %s. Set container.port to the one that clients use.", some(exposed))
	case len(exposed) == 0:
		a.notef("The Dockerfile exposes no TCP port, but names %s elsewhere. Check container.port.", named[i])
	case len(exposed) > 1:
		a.notef("Only port %s is forwarded. The image also exposes %s: add those that clients need to deploy.ports and container.ports.",
			named[i], some(slices.DeleteFunc(exposed, func(port string) bool { return port == named[i] })))
	}
	if i >= 0 {
		a.image.port = named[i]
	}
}

func (a *App) keepVolumes(f *dockerfile.File) {
	copied, _ := placements(f.Target)
	for _, in := range f.Target.Lineage() {
		if in.Command != "VOLUME" {
			continue
		}
		for i, written := range in.Written() {
			switch at := path.Clean(in.Words[i]); {
			case !path.IsAbs(at) || needsBaseVariable(f, written):
				a.notef("The absolute path of VOLUME %s is unknown. If it holds data, set deploy.targets to one machine.", written)
			case starling.IsTransientPath(at):
				a.notef("VOLUME %s is not taken for a data directory, and is not kept.", at)
			case a.image.addVolume(at) && slices.ContainsFunc(copied, func(c placement) bool { return within(path.Join("/", c.to), at) }):
				a.notef("The Dockerfile copies files into the volume %s, which keeps the files of the first release. If they are code, remove it from container.volumes.", at)
			}
		}
	}
	if len(a.image.volumes) > 0 {
		a.notef("With volumes, the previous release stops before the next one starts.")
	}
}

// needsBaseVariable reports whether a word uses a variable that the Dockerfile does not declare.
func needsBaseVariable(f *dockerfile.File, word string) (needs bool) {
	os.Expand(word, func(name string) string {
		needs = needs || f.Target.Env[name] == "" && !slices.Contains(f.Args, name) && !strings.Contains(name, ":-")
		return ""
	})
	return needs
}

// placement is a COPY or an ADD.
type placement struct {
	from, to string // from is the first source
	built    bool   // from is in another stage or image
}

// placements returns what a stage copies into its image, and its last WORKDIR.
// A path is relative if it depends on the working directory of the base image.
func placements(s *dockerfile.Stage) (copied []placement, dir string) {
	resolve := func(name string) string {
		if path.IsAbs(name) {
			return path.Clean(name)
		}
		return path.Join(dir, name)
	}
	for _, in := range s.Lineage() {
		if in.Command == "WORKDIR" {
			dir = resolve(strings.Join(in.Words, " "))
		} else if copies(in) {
			_, built := in.Flag("from")
			copied = append(copied, placement{path.Clean(in.Words[0]), resolve(in.Words[len(in.Words)-1]), built})
		}
	}
	return copied, dir
}

// addVolume names a path, and reports whether it is new.
func (m *image) addVolume(at string) bool {
	if slices.Contains(slices.Collect(maps.Values(m.volumes)), at) {
		return false
	}
	word := cmp.Or(volumeWordRE().FindString(strings.ToLower(path.Base(at))), "data")
	name := word
	for n := 2; m.volumes[name] != ""; n++ {
		name = word + strconv.Itoa(n)
	}
	m.volumes[name] = at
	return true
}
