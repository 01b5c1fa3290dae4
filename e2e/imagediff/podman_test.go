//go:build linux

package imagediff

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// dockerOptions give podman the defaults of Docker, in which containers inherit the daemon's limits.
const dockerOptions = "--passwd=false --http-proxy=false --unsetenv container --unsetenv TERM --ulimit host"

// underPodman returns what the probe sees in each place.
func underPodman(t *testing.T, s sample) (map[string]view, error) {
	dir := t.TempDir()
	script, err := filepath.Abs("testdata/podman.sh")
	must(t, err)
	must(t, os.WriteFile(filepath.Join(dir, "image.tar"), s.reference.DockerSave(), 0o600))
	args := []string{"--mount", "--net", "--cgroup", "--pid", "--kill-child", "--mount-proc", "--wd", dir, "sh", script, fmt.Sprintf("--shm-size=%dm", cmp.Or(s.shmMB, 64))}
	if _, err := output(t, nil, "unshare", append(args, strings.Fields(dockerOptions)...)...); err != nil {
		return nil, err
	}
	served := asDocker(readView(t, filepath.Join(dir, "out", release)))
	checked := asDocker(readView(t, filepath.Join(dir, "out", check)))
	checked["Groups"], checked["env HOSTNAME"] = served["Groups"], served["env HOSTNAME"] // as with docker exec
	once := maps.Clone(served)
	delete(once, "stop signal")
	return map[string]view{release: served, check: checked, run: once, machineHook: once, workerHook: once}, nil
}

// asDocker corrects what podman does differently from Docker or the OCI specification, and has no option for.
func asDocker(v view) view {
	_, noKcore := os.Stat("/proc/kcore") // runc then makes no link to it
	maps.DeleteFunc(v, func(key, value string) bool {
		listedWhiteout := strings.HasPrefix(key, "type ") && value == "No such file or directory"
		return listedWhiteout || strings.HasSuffix(key, " /run/.containerenv") || noKcore != nil && strings.HasSuffix(key, " /dev/core")
	})
	v["mode /"], v["type /.dockerenv"] = "755", v["type /etc/hosts"]
	v["hostname in /etc"] = "1"
	v["leader"] = "session 1, group 1"                             // with runc also in exec
	v["Groups"] = cmp.Or(v["Groups"], strings.Fields(v["Gid"])[0]) // CVE-2022-36109
	v["env HOME"] = "=" + cmp.Or(strings.TrimPrefix(v["env HOME"], "="), "/")
	if v["cwd"] == missingDir { // podman gives it to the user
		v["owner "+missingDir] = "0:0"
	}
	return v
}
