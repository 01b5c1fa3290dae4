package starling

import (
	"cmp"
	"fmt"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"
)

const (
	maxDeclaredPathBytes = 256
	maxDeclaredPorts     = 1024
	maxListedPorts       = 8
)

// ImageInfo describes an image in a registry, for all of an app's architectures together.
type ImageInfo struct {
	Digest     Digest `json:"digest"` // of the manifest or index
	Layers     int    `json:"layers"`
	LayerBytes int64  `json:"layer_bytes"` // as the registry stores them, usually compressed
	ImageDeclarations
}

// ImageDeclarations are an image's USER, VOLUME and EXPOSE instructions, sorted.
type ImageDeclarations struct {
	User     string   `json:"user,omitempty"`
	Volumes  []string `json:"volumes,omitempty"`
	TCPPorts []int    `json:"tcp_ports,omitempty"`
	UDPPorts []int    `json:"udp_ports,omitempty"`
	// Incomplete is set if volumes or ports were left out because of their number or length.
	Incomplete bool `json:"incomplete,omitempty"`
}

// Add normalizes, bounds and merges the volumes and ports of an untrusted image configuration. It ignores malformed ports.
func (d *ImageDeclarations) Add(volumes, ports []string) {
	for _, at := range volumes {
		if at = path.Clean("/" + at); len(at) > maxDeclaredPathBytes {
			d.Incomplete = true
		} else {
			d.Volumes = append(d.Volumes, strings.Clone(at))
		}
	}
	for _, port := range ports {
		number, protocol, _ := strings.Cut(strings.ToLower(port), "/")
		switch n, err := strconv.ParseUint(number, 10, 16); {
		case err != nil || n == 0:
		case protocol == "udp":
			d.UDPPorts = append(d.UDPPorts, int(n))
		case protocol == "tcp" || protocol == "":
			d.TCPPorts = append(d.TCPPorts, int(n))
		}
	}
	d.Volumes = boundedSet(d.Volumes, maxVolumes, &d.Incomplete)
	d.TCPPorts = boundedSet(d.TCPPorts, maxDeclaredPorts, &d.Incomplete)
	d.UDPPorts = boundedSet(d.UDPPorts, maxDeclaredPorts, &d.Incomplete)
}

func boundedSet[T cmp.Ordered](all []T, limit int, cut *bool) []T {
	slices.Sort(all)
	all = slices.Compact(all)
	*cut = *cut || len(all) > limit
	return slices.Clone(all[:min(len(all), limit)])
}

// Warnings says where a spec would hide the image's data or miss its ports. previous holds the settings of the release that
// it replaces, with the user that it runs as, or is nil.
func (d *ImageDeclarations) Warnings(spec *DeploySpec, previous *Container) []string {
	out := hiddenDataWarnings(previous, spec.Container)
	if spec.Container == nil {
		return out
	}
	out = slices.Concat(out, d.coveredVolumeWarnings(spec.Container, previous), sharedDataWarnings(spec), d.userWarnings(spec.Container, previous), d.portWarnings(spec))
	if d.Incomplete {
		out = append(out, "the image declares too many volumes or ports, or paths that are too long: not all were checked")
	}
	return out
}

// keptPaths describes the persistent storage at each mount point. c may be nil.
func (c *Container) keptPaths() map[string]string {
	kept := map[string]string{}
	if c == nil {
		return kept
	}
	if c.DataDir != "" {
		kept[c.DataDir] = "container.data_dir"
	}
	for name, at := range c.Volumes {
		kept[at] = "volume " + name
	}
	return kept
}

// storageOf returns the innermost mount that contains a path, or empty strings.
func storageOf(kept map[string]string, at string) (storage, mountPoint string) {
	for ; len(at) > 1; at = path.Dir(at) {
		if kept[at] != "" {
			return kept[at], at
		}
	}
	return "", ""
}

func hiddenDataWarnings(previous, next *Container) (out []string) {
	before, after := previous.keptPaths(), next.keptPaths()
	all := maps.Clone(before)
	maps.Copy(all, after) // a new mount can hide part of an old one
	for _, at := range slices.Sorted(maps.Keys(all)) {
		was, wasAt := storageOf(before, at)
		if is, isAt := storageOf(after, at); was != "" && (is != was || isAt != wasAt) {
			now := "does not keep that path"
			if is != "" {
				now = fmt.Sprintf("mounts %s at %q", is, isAt)
			}
			out = append(out, fmt.Sprintf("%q no longer shows the previous release's data: that is in %s, and this release %s; the data stays on the machines", at, was, now))
		}
	}
	return out
}

// coveredVolumeWarnings names the image's volumes whose data a new mount hides. Only a named volume at the same path keeps that data.
func (d *ImageDeclarations) coveredVolumeWarnings(c, previous *Container) (out []string) {
	for _, at := range d.Volumes {
		was, _ := storageOf(previous.keptPaths(), at)
		is, isAt := storageOf(c.keptPaths(), at)
		if previous != nil && was == "" && is != "" && !IsTransientPath(at) && (isAt != at || isAt == c.DataDir) {
			out = append(out, fmt.Sprintf("%q no longer shows the previous release's data, because this release mounts %s at %q: to keep seeing it, list that very path in volumes", at, is, isAt))
		}
	}
	return out
}

// sharedDataWarnings warns of persistent data that several containers would write.
func sharedDataWarnings(spec *DeploySpec) (out []string) {
	for _, p := range spec.Parts() {
		switch {
		case !p.Serves() || p.Deploy.exclusiveData() == "":
		case p.Copy == 2:
			out = append(out, "the copies of process "+p.Process+" share their kept directories: a database such as Redis loses data unless count = 1; if sharing is safe, set share_volumes = true")
		case p.Copy == 1 && p.Deploy.SwitchPlan().Overlap:
			out = append(out, "overlapping releases share container.data_dir: a database such as Redis loses data unless alone = true")
		}
	}
	return slices.Compact(out)
}

func (d *ImageDeclarations) userWarnings(c, previous *Container) []string {
	user := cmp.Or(c.User, d.User, "root")
	name, _, _ := strings.Cut(user, ":")
	if previous == nil || previous.User == user || name == "root" || name == "0" || len(previous.Volumes) == 0 || len(c.Volumes) == 0 {
		return nil
	}
	return []string{fmt.Sprintf("the container's user changes to %q, but files in volumes keep their owners: change those first, or set container.user", user)}
}

func (d *ImageDeclarations) portWarnings(spec *DeploySpec) (out []string) {
	exposed := func(port int) bool { return slices.Contains(d.TCPPorts, port) }
	if c := spec.Container; c.Port != 0 {
		if len(d.TCPPorts) > 0 && !exposed(c.Port) && !slices.ContainsFunc(slices.Collect(maps.Values(c.Ports)), exposed) {
			out = append(out, fmt.Sprintf("container.port is %d, but the image exposes TCP port %s: set it to the port on which the image listens", c.Port, listPorts(d.TCPPorts)))
		}
		if len(d.UDPPorts) > 0 {
			out = append(out, "the image exposes UDP port "+listPorts(d.UDPPorts)+", but with container.port only TCP is forwarded")
		}
		return out
	}
	var proxied, fixed, matches bool
	for _, part := range spec.Parts() {
		p := &part.Deploy
		proxied, fixed = proxied || p.Switch == SwitchProxy, fixed || p.Port != 0
		matches = matches || exposed(p.Port) || slices.ContainsFunc(slices.Collect(maps.Values(p.Ports)), exposed)
	}
	if len(d.TCPPorts) > 0 && (proxied || fixed && !matches) {
		out = append(out, fmt.Sprintf("the image exposes TCP port %s, but the app expects it on $PORT: unless the image reads $PORT, set container.port = %d", listPorts(d.TCPPorts), d.TCPPorts[0]))
	}
	return out
}

func listPorts(ports []int) string {
	var words []string
	for _, port := range ports[:min(len(ports), maxListedPorts)] {
		words = append(words, strconv.Itoa(port))
	}
	if len(ports) > maxListedPorts {
		words = append(words, "…")
	}
	return strings.Join(words, ", ")
}
