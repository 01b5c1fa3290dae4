//go:build linux

package backups

import (
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

const (
	storeAddress = "127.0.0.1:9000"
	bucket       = "store/backups" // as mc names it
)

// store is a MinIO server. Its settings for Starling are in store.hcl and store.credentials.
type store struct {
	shell
	server *exec.Cmd // nil during an outage
	user   string    // empty while revoked
	users  int
}

func newStore(sh shell) *store {
	s := &store{shell: sh}
	s.ok(os.Setenv("MC_HOST_store", "http://admin:admin-password@"+storeAddress))
	s.ensureRunning()
	s.mc("mb", bucket)
	s.addUser()
	s.writeBlock("")
	return s
}

func (s *store) mc(args ...string) string {
	s.ensureRunning()
	return s.must(s.run(filepath.Join(*minioDir, "mc"), args...))
}

func (s *store) writeBlock(settings string) {
	s.write("store.hcl", fmt.Sprintf(`object_store {
  url              = "s3://backups/prefix"
  endpoint         = "http://%s"
  region           = "us-east-1"
  credentials_file = "store.credentials"
  %s
}
`, storeAddress, settings))
}

func (s *store) ensureRunning() {
	if s.server != nil {
		return
	}
	// MINIO_CI_CD allows data on the root disk, and preallocates less memory.
	s.server = s.start("minio.log", "env", "MINIO_UPDATE=off", "MINIO_BROWSER=off", "MINIO_CI_CD=on", "MINIO_ROOT_USER=admin",
		"MINIO_ROOT_PASSWORD=admin-password", filepath.Join(*minioDir, "minio"), "server", "--address", storeAddress, "minio")
	s.await("MinIO", func() error {
		res, err := (&http.Client{Timeout: patience}).Get("http://" + storeAddress + "/minio/health/cluster")
		if err != nil {
			return err
		}
		if s.ok(res.Body.Close()); res.StatusCode != http.StatusOK {
			return fmt.Errorf("status %s", res.Status)
		}
		_, err = s.run(filepath.Join(*minioDir, "mc"), "admin", "user", "list", "store") // users are loaded last
		return err
	})
	s.logf("store started")
}

func (s *store) toggleOutage() {
	if s.server == nil {
		s.ensureRunning()
		return
	}
	s.kill(s.server)
	s.server = nil
	s.logf("store killed")
}

func (s *store) addUser() {
	s.users++
	s.user = fmt.Sprint("user", s.users)
	s.mc("admin", "user", "add", "store", s.user, s.user+"-password")
	s.mc("admin", "policy", "attach", "store", "readwrite", "--user", s.user)
	s.write("store.credentials", fmt.Sprintf("aws_access_key_id = %s\naws_secret_access_key = %[1]s-password\n", s.user))
}

func (s *store) removeUser() {
	s.mc("admin", "user", "remove", "store", s.user)
	s.user = ""
}

// remove deletes objects. mc fails if Starling deletes one of them first, so a listing decides whether it succeeded.
func (s *store) remove(keys []string) {
	s.await("the deletion of objects", func() error {
		_, err := s.run(filepath.Join(*minioDir, "mc"), append([]string{"rm", "--force"}, keys...)...)
		if err == nil {
			return nil
		}
		keys = slices.DeleteFunc(strings.Fields(s.mc("find", bucket)), func(key string) bool { return !slices.Contains(keys, key) })
		if len(keys) == 0 {
			return nil
		}
		return err
	})
}
