package e2e

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"golang.org/x/crypto/bcrypt"
	"golang.org/x/sys/unix"

	"github.com/starlingdeploy/starling/agent/driver/container"
	"github.com/starlingdeploy/starling/internal/testenv"
)

func runTool(t *testing.T, argv ...string) {
	t.Helper()
	if out, err := exec.CommandContext(t.Context(), argv[0], argv[1:]...).CombinedOutput(); err != nil {
		t.Fatalf("%q: %v\n%s", argv, err, out)
	}
}

// startRegistry runs docker-registry with a password, and returns its address.
func (c *company) startRegistry(user, password string) string {
	hash, err := bcrypt.GenerateFromPassword([]byte(password), bcrypt.MinCost)
	c.ok(err)
	address := fmt.Sprint("127.0.0.1:", testenv.FreePort(c.t))
	cmd := exec.CommandContext(c.t.Context(), "docker-registry", "serve", testenv.WriteFile(c.t, "config.yml", fmt.Sprintf(
		"version: 0.1\nstorage: {filesystem: {rootdirectory: %s}}\nhttp: {addr: %q}\nauth: {htpasswd: {realm: test, path: %s}}\n",
		c.t.TempDir(), address, testenv.WriteFile(c.t, "htpasswd", user+":"+string(hash)+"\n"))))
	c.ok(cmd.Start())
	c.t.Cleanup(func() { c.t.Log("registry:", cmd.Wait()) })
	c.eventually(time.Minute, func() error { _, err := getFresh(c.t.Context(), "http://"+address); return err })
	return address
}

func getFresh(ctx context.Context, url string) (string, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return "", err
	}
	req.Close = true
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		return "", err
	}
	body, err := io.ReadAll(res.Body)
	return strings.TrimSpace(string(body)), errors.Join(err, res.Body.Close())
}

// TestRealImages is run by `make test-images`.
func TestRealImages(t *testing.T) {
	images := os.Getenv("STARLING_TEST_IMAGES")
	if images == "" {
		t.Skip("make test-images runs this")
	}
	c, api := processCluster(t, 1)
	registry := c.startRegistry("robot", "a-password")
	saved := func(version string) string { return filepath.Join(images, "docker-"+version+".tar") }
	for name, format := range map[string]string{
		"go": "--format=v2s2", "nginx": "--format=oci", "python": "--dest-compress-format=zstd", "node": "--format=v2s2", "postgres": "--format=oci", "docker": "--format=v2s2",
	} {
		port, repository := testenv.FreePort(t), registry+"/"+name
		for _, version := range []string{"1", "2"} {
			from := "oci:" + filepath.Join(images, name) + ":" + version
			if name == "docker" {
				from = "docker-archive:" + saved(version)
			}
			runTool(t, "skopeo", "copy", format, "--dest-tls-verify=false", "--dest-creds=robot:a-password", from, "docker://"+repository+":"+version)
		}
		settings, check := `switch = "proxy"`, `http = "http://127.0.0.1:$PORT/version"`
		request := func() (string, error) { return getFresh(t.Context(), fmt.Sprintf("http://127.0.0.1:%d/version", port)) }
		if name == "postgres" {
			settings, check = "switch = \"stop-first\"\ndrain = \"5s\"\ncontainer {\ndata_dir = \"/data\"\n}", `exec = ["pg_isready", "-p", "$PORT"]`
			request = func() (string, error) {
				out, err := exec.CommandContext(t.Context(), "psql", "-h127.0.0.1", fmt.Sprint("-p", port), "-Upostgres", "-qAtc",
					"create table if not exists t (); insert into t default values; select trim(E'\\n' from pg_read_file('/app/version'))").CombinedOutput()
				return strings.TrimSpace(string(out[bytes.LastIndexByte(bytes.TrimSpace(out), '\n')+1:])), err
			}
		}
		mustCLI(t, "app", "apply", testenv.WriteFile(t, "starling.hcl", fmt.Sprintf(
			"app %q {\nsource {\nimage = %q\nimage_secret = \"LOGIN\"\n}\ndeploy {\nport = %d\n%s\nhealth {\n%s\ninterval = \"500ms\"\nhealthy_after = \"500ms\"\n}\n}\n}\n",
			name, repository, port, settings, check)))
		_, err := api.SetSecret(t.Context(), name, "LOGIN", []byte("robot:a-password"))
		c.ok(err)
		mustCLI(t, "deploy", name, "--image", repository+":1")
		if name == "nginx" {
			compareWithUmoci(t, filepath.Join(images, name)+":1", name)
		}
		answers := underLoad(request, func() {
			if name == "docker" { // the output of docker save, without the registry
				mustCLI(t, "deploy", name, "--artifact", strings.TrimSpace(mustCLI(t, "artifact", "push", saved("2"), "--quiet")))
			} else {
				mustCLI(t, "deploy", name, "--image", repository+":2")
			}
			mustCLI(t, "rollback", name)
		})
		t.Logf("%s: %v", name, answers)
		last, err := request()
		if answers["v2"] == 0 || last != "v1" || err != nil || len(answers) != 2 && name != "postgres" { // it refuses clients while it starts
			t.Errorf("%s: answers %v, then %q, %v", name, answers, last, err)
		}
	}
}

// underLoad counts the answers and errors of requests while do runs.
func underLoad(request func() (string, error), do func()) map[string]int {
	answers, done := map[string]int{}, make(chan struct{})
	var loading sync.WaitGroup
	defer loading.Wait()
	defer close(done)
	loading.Go(func() {
		for {
			answer, err := request()
			if err != nil {
				answer += err.Error()
			}
			answers[answer]++
			select {
			case <-done:
				return
			case <-time.After(5 * time.Millisecond):
			}
		}
	})
	do()
	return answers
}

// compareWithUmoci compares the root directory of an app's container with what umoci unpacks.
func compareWithUmoci(t *testing.T, image, app string) {
	t.Helper()
	bundle := filepath.Join(t.TempDir(), "bundle")
	runTool(t, "umoci", "unpack", "--image", image, bundle)
	want := describeTree(t, bundle+"/rootfs", 0)
	environs, err := filepath.Glob("/proc/[0-9]*/environ")
	i := slices.IndexFunc(environs, func(name string) bool {
		env, err := os.ReadFile(name)
		return err == nil && bytes.Contains(env, []byte("STARLING_ENV_STARLING_APP="+app+"\x00")) && !bytes.Contains(env, []byte("\x00STARLING_APP_DIR="))
	})
	if i < 0 {
		t.Fatalf("found no init of %s: %v", app, err)
	}
	got := describeTree(t, filepath.Dir(environs[i])+"/root", uint32(container.IDs.First))
	for name, description := range want {
		if got[name] != description {
			t.Errorf("%s is %s, and umoci's is %s", name, got[name], description)
		}
	}
	for name := range got {
		if want[name] == "" {
			t.Errorf("umoci has no %s", name)
		}
	}
	t.Logf("compared %d entries with umoci's", len(want))
}

// describeTree returns each entry's mode, owner, links, capabilities and content, except where runtimes mount and nginx writes.
func describeTree(t *testing.T, root string, firstID uint32) map[string]string {
	t.Helper()
	tree, linked := map[string]string{}, map[uint64]string{}
	err := fs.WalkDir(os.DirFS(root), ".", func(name string, e fs.DirEntry, err error) error {
		switch {
		case err != nil || slices.Contains([]string{"etc/hosts", "etc/resolv.conf", "etc/hostname", "etc/mtab"}, name): // as in Docker
			return err
		case slices.Contains([]string{"proc", "sys", "dev", "tmp", "run", "var/lib/nginx"}, name):
			return fs.SkipDir
		}
		info, err := e.Info()
		if err != nil {
			return err
		}
		st, capability := info.Sys().(*syscall.Stat_t), make([]byte, 24)
		var content []byte
		target, _ := os.Readlink(root + "/" + name)
		if info.Mode().IsRegular() {
			if linked[st.Ino] == "" {
				linked[st.Ino] = name
			}
			target = linked[st.Ino] + info.ModTime().String()
			_, _ = unix.Getxattr(filepath.Join(root, name), "security.capability", capability) // most files have none
			content, err = os.ReadFile(filepath.Join(root, name))
		}
		tree[name] = fmt.Sprintf("%s %d:%d %s %x %x", info.Mode(), st.Uid-firstID, st.Gid-firstID, target, capability[4:20], sha256.Sum256(content))
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return tree
}
