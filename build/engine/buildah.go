package engine

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/starlingdeploy/starling/internal/dockerfile"
)

// Base returns the local name of a base image, whose id is the SHA-256 of its configuration in hex. If the store lacks it,
// fetch must write it to a new directory, in the format of the "dir" transport.
func (s *Store) Base(ctx context.Context, repository, id string, fetch func(dir string) error) (name string, err error) {
	name = "localhost/" + repository + ":" + id[:24]
	if s.used[id[:idChars]] = true; s.state.Bases[name] != "" {
		return name, nil
	}
	dir := filepath.Join(s.scratch, "base")
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	if err := fetch(dir); err != nil {
		return "", err
	}
	if err := s.engine.IDs.Give(dir); err != nil {
		return "", err
	}
	load := sandbox{script: `id=$("$BUILDAH" pull --quiet dir:/base); "$BUILDAH" tag "$id" "$1"`, args: []string{name}, options: []string{"--ro-bind", dir, "/base"}}
	if _, err := s.maintain(ctx, load); err != nil {
		return "", fmt.Errorf("unpack the image: %w", err)
	}
	s.state.Bases[name] = id[:idChars]
	return name, nil
}

// Request is one build. The checkout and the layout must belong to the engine's IDs.
type Request struct {
	File   *dockerfile.File
	Pinned []byte // the file with the names that Base returned
	Arch   string // empty: this computer's

	Checkout            string
	Context, IgnoreFile string            // relative to Checkout; IgnoreFile may be empty
	Args, Secrets       map[string]string // by name
	Volumes             map[string]string // read-only directories for RUN steps: the host's path by theirs
	Etc                 map[string]string // files for name resolution, likewise
	Network             bool
	Rebuild             bool // without cached layers and mounts

	// Layout is the directory that receives an OCI layout with uncompressed layers. Blobs that it has are not written again.
	Layout string
	Log    io.Writer
	Run    Runner
}

const buildScript = `"$BUILDAH" build --tag localhost/result "$@"
exec "$BUILDAH" push --quiet --disable-compression localhost/result oci:/layout`

// Build builds a Dockerfile. It returns the errors of r.Run.
func (s *Store) Build(ctx context.Context, r Request) error {
	if r.Rebuild {
		// With --no-cache the old layers would stay, and the next build might choose them.
		if err := errors.Join(s.keepOnly(ctx, s.used), s.engine.IDs.RemoveAll(ctx, s.mounts()), s.create(s.mounts())); err != nil {
			return fmt.Errorf("remove cached layers: %w", err)
		}
	}
	box := sandbox{
		script: buildScript, network: r.Network, output: io.MultiWriter(r.Log, &stepIDs{used: s.used}),
		files: map[string]string{"Dockerfile": string(r.Pinned)}, env: map[string]string{},
		options: []string{
			"--bind", s.images(), "/store", "--bind", r.Checkout, "/src", "--bind", r.Layout, "/layout",
			"--bind", s.mounts(), "/var/tmp/buildah-cache", "--bind", s.mounts(), "/var/tmp/buildah-cache-0", // the name depends on the version
		},
	}
	var err error
	if box.args, err = s.engine.flags(r); err != nil {
		return err
	}
	for at, file := range r.Etc {
		box.options = append(box.options, "--ro-bind-try", file, at)
	}
	for at, dir := range r.Volumes {
		box.options = append(box.options, "--ro-bind", dir, at)
		box.args = append(box.args, "--volume="+at+":"+at+":ro,nosuid,nodev")
	}
	for i, id := range r.File.SecretIDs() {
		value, ok := r.Secrets[id]
		if !ok {
			value, ok = r.Secrets[dockerfile.SecretName(id)]
		}
		if variable := fmt.Sprint("SECRET_", i); ok {
			box.env[variable], box.args = value, append(box.args, "--secret=id="+id+",env="+variable)
		}
	}
	box.args = append(box.args, path.Join("/src", r.Context))
	err = s.engine.run(ctx, r.Run, s.scratch, box)
	if s.interrupted = err != nil; err == nil {
		s.state.Builds++
	}
	return err
}

func (e *Engine) flags(r Request) ([]string, error) {
	var files unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_NOFILE, &files); err != nil {
		return nil, err
	}
	flags := []string{
		"--file=/etc/containers/Dockerfile", "--layers", "--force-rm", "--pull-never", "--isolation=rootless", "--runtime=" + e.runtime,
		"--format=docker", // the OCI format ignores SHELL and ONBUILD
		"--network=host",  // that of the sandbox
		fmt.Sprintf("--ulimit=nofile=%[1]d:%[1]d", min(files.Max, 1<<20)),
	}
	if filepath.Base(e.runtime) == "crun" {
		flags = append(flags, "--runtime-flag=cgroup-manager=disabled")
	}
	if r.File.Target.Name != "" {
		flags = append(flags, "--target="+r.File.Target.Name)
	}
	if r.Arch != "" {
		flags = append(flags, "--platform=linux/"+r.Arch)
	}
	if r.IgnoreFile != "" {
		flags = append(flags, "--ignorefile="+path.Join("/src", r.IgnoreFile))
	}
	for _, name := range slices.Sorted(maps.Keys(r.Args)) {
		flags = append(flags, "--build-arg="+name+"="+r.Args[name])
	}
	return flags, nil
}

// stepIDs collects the IDs of the images that buildah prints after each step. It has no other way to report which cached
// layers it used. A step that imitates those lines only keeps layers of its own app.
type stepIDs struct {
	used map[string]bool
	tail []byte
}

var stepIDRE = regexp.MustCompile(fmt.Sprintf(`--> (?:Using cache )?([0-9a-f]{%d})`, idChars))

func (s *stepIDs) Write(p []byte) (int, error) {
	const longestMatch = len("--> Using cache ") + idChars
	s.tail = append(s.tail, p...)
	for _, match := range stepIDRE.FindAllSubmatch(s.tail, max(0, maxUsedIDs-len(s.used))) {
		s.used[string(match[1])] = true
	}
	s.tail = append(s.tail[:0], s.tail[max(0, len(s.tail)-longestMatch):]...)
	return len(p), nil
}
