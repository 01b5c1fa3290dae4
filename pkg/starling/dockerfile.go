package starling

import (
	"maps"
	"path"
	"slices"
	"strings"
)

const (
	maxBuildArgsBytes = 64 << 10
	maxStageNameBytes = 128
)

// BuildsDockerfile reports whether the app sets build.dockerfile.
func (a *App) BuildsDockerfile() bool { return a.Build != nil && a.Build.Dockerfile != "" }

func (b *BuildSpec) validateDockerfile() error {
	if b.Dockerfile == "" {
		if b.Context != "" || b.Target != "" || len(b.Args) > 0 || b.ImageRegistry != "" {
			return Invalidf("build.dockerfile", "is needed for context, target, args and image_registry")
		}
		return nil
	}
	switch context := path.Clean(b.Context); {
	case len(b.Command) > 0 || b.Image != "" || b.Output != ".":
		return WithHint("build.dockerfile", "remove them from the build block", "replaces command, output and image")
	case CheckPath(path.Clean(b.Dockerfile)) != nil:
		return Invalidf("build.dockerfile", "%.200q is not a file inside the checkout", b.Dockerfile)
	case context != "." && CheckPath(context) != nil:
		return Invalidf("build.context", "%.200q is not a directory inside the checkout", b.Context)
	case len(b.Target) > maxStageNameBytes || strings.ContainsAny(b.Target, " \t\r\n\x00"):
		return Invalidf("build.target", "%.80q is not the name of a stage", b.Target)
	case b.ImageSecret != "" && b.ImageRegistry == "":
		return WithHint("build.image_secret", `name the registry that may receive it, as in image_registry = "docker.io"`, "needs build.image_registry")
	case b.ImageRegistry != "" && (len(b.ImageRegistry) > maxImageRefBytes || !registryRE.MatchString(b.ImageRegistry)):
		return Invalidf("build.image_registry", "must be a host or host:port, such as registry.example")
	}
	size := 0
	for _, name := range slices.Sorted(maps.Keys(b.Args)) {
		if name == "" || strings.ContainsAny(name, "=\x00") || strings.Contains(b.Args[name], "\x00") {
			return Invalidf("build.args", "%.80q cannot be set", name)
		}
		if size += len(name) + len(b.Args[name]); size > maxBuildArgsBytes {
			return Invalidf("build.args", "is longer than %d bytes", maxBuildArgsBytes)
		}
	}
	return nil
}
