package worker

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"

	securejoin "github.com/cyphar/filepath-securejoin"
	"github.com/moby/sys/user"

	"github.com/starlingdeploy/starling/artifact/oci"
	"github.com/starlingdeploy/starling/pkg/starling"
)

const maxAccountFileBytes = 4 << 20

// hookRoot is a writable copy of a container app's image, in which one hook runs. The sandbox has one user, who owns all of it.
type hookRoot struct {
	dir      string
	uid, gid string
	userName string // empty for root, and for a user that the image does not name
	workDir  string
	env      map[string]string
}

// unpackHookRoot unpacks the artifact at ws.src().
func (w *Worker) unpackHookRoot(ctx context.Context, spec *starling.DeploySpec, ws workspace, network bool) (*hookRoot, error) {
	img, err := oci.Open(ws.src())
	if err != nil {
		return nil, err
	}
	if err := img.CheckArch(runtime.GOARCH); err != nil {
		return nil, fmt.Errorf("this worker cannot run the hook: %w", err)
	}
	r := &hookRoot{dir: filepath.Join(ws.dir, "root"), workDir: filepath.Join("/", img.Config.WorkingDir)}
	if err := w.flatten(ctx, img, r.dir); err != nil {
		return nil, err
	}
	home, err := r.setUser(cmp.Or(spec.Container.User, img.Config.User))
	if err != nil {
		return nil, err
	}
	if strings.Contains(home+r.workDir+r.userName, "\x00") { // it separates bubblewrap's options
		return nil, errors.New("the image's user name, working directory or home directory has a zero byte")
	}
	r.env = w.box.environment(&command{ws: workspace{image: &imageRoot{}}}, r.workDir, inCache, inTmp, inHome)
	r.env["HOME"], r.env["USER"] = home, cmp.Or(r.userName, r.env["USER"])
	r.useImageCaches(imageEnv(img))
	dirs := []string{r.workDir, inTmp, inCache, inHome}
	maps.Copy(r.env, imageEnv(img))
	return r, errors.Join(os.Chmod(r.dir, 0o755), r.addSystemFiles(ws.accounts(network)), r.addDirectories(append(dirs, r.env["HOME"])))
}

// setUser resolves a user in the image's files, and returns its home directory. Root is replaced with the user of builds:
// programs that run as root go on to change their user or the owners of files, which fails in the sandbox.
func (r *hookRoot) setUser(name string) (home string, err error) {
	passwd, passwdErr := r.read("/etc/passwd")
	group, groupErr := r.read("/etc/group")
	u, err := user.GetExecUser(name, &user.ExecUser{}, bytes.NewReader(passwd), bytes.NewReader(group))
	if err := cmp.Or(passwdErr, groupErr, err); err != nil {
		return "", fmt.Errorf("image user %.80q: %w", name, err)
	}
	r.uid, r.gid, home = strconv.Itoa(u.Uid), strconv.Itoa(u.Gid), cmp.Or(u.Home, "/")
	if u.Uid == 0 {
		r.uid = buildUID
	}
	known, err := user.ParsePasswdFilter(bytes.NewReader(passwd), func(u user.User) bool { return strconv.Itoa(u.Uid) == r.uid })
	if u.Uid != 0 && len(known) > 0 {
		r.userName = known[0].Name
	}
	if err == nil && len(known) == 0 { // ssh and psql need an entry
		err = r.write("passwd", fmt.Appendf(bytes.TrimSpace(passwd), "\nbuild:x:%s:%s::%s:/bin/sh\n", r.uid, r.gid, home))
	}
	return home, err
}

// read returns nothing unless the image has a regular file of a bounded size. No process can change the tree yet.
func (r *hookRoot) read(name string) ([]byte, error) {
	file, err := securejoin.SecureJoin(r.dir, name)
	if info, statErr := os.Lstat(file); statErr == nil && info.Mode().IsRegular() && info.Size() <= maxAccountFileBytes {
		return os.ReadFile(file)
	}
	return nil, err
}

// replace calls create with the host's path of an entry of /etc, after removing the image's.
func (r *hookRoot) replace(name string, create func(string) error) error {
	etc, err := securejoin.SecureJoin(r.dir, "etc")
	if err != nil {
		return err
	}
	if err := errors.Join(os.MkdirAll(etc, 0o755), os.RemoveAll(filepath.Join(etc, name))); err != nil {
		return err
	}
	return create(filepath.Join(etc, name))
}

func (r *hookRoot) write(name string, content []byte) error {
	return r.replace(name, func(file string) error { return os.WriteFile(file, content, 0o644) })
}

// addSystemFiles adds the files that Docker provides. sources are paths of the host, by name in /etc.
func (r *hookRoot) addSystemFiles(sources map[string]string) error {
	err := errors.Join(r.write("hostname", []byte(buildHost+"\n")), r.replace("mtab", func(link string) error { return os.Symlink("/proc/mounts", link) }))
	for _, name := range []string{"hosts", "resolv.conf"} {
		content, readErr := os.ReadFile(sources[name])
		err = errors.Join(err, ignoreMissing(readErr), r.write(name, content))
	}
	return err
}

// addDirectories creates the directories that the hook needs. It replaces the mount points, because bubblewrap would follow a symlink there onto the host.
func (r *hookRoot) addDirectories(names []string) (err error) {
	for _, name := range names {
		dir, joinErr := securejoin.SecureJoin(r.dir, name)
		if _, statErr := os.Lstat(dir); joinErr == nil && errors.Is(statErr, os.ErrNotExist) {
			joinErr = os.MkdirAll(dir, 0o755)
		}
		err = errors.Join(err, joinErr)
	}
	for _, name := range []string{"proc", "dev"} {
		err = errors.Join(err, os.RemoveAll(filepath.Join(r.dir, name)), os.Mkdir(filepath.Join(r.dir, name), 0o755))
	}
	return err
}

// hookRootArgs returns bubblewrap's options for a hook in an image.
func (b *box) hookRootArgs(c *command) []string {
	env := maps.Clone(c.root.env)
	maps.Copy(env, c.env)
	own := []string{"--cap-drop", "ALL", "--bind", c.root.dir, "/", "--chdir", c.root.workDir}
	return slices.Concat(b.isolation(c, c.root.uid, c.root.gid), own, b.kernelMounts(), envArgs(env))
}
