package objectstore_test

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/objectstore"
	"github.com/starlingdeploy/starling/objectstore/storetest"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func must(t *testing.T, err error) {
	if t.Helper(); err != nil {
		t.Fatal(err)
	}
}

func open(t *testing.T, c objectstore.Config) objectstore.Bucket {
	b, err := c.Open(&http.Transport{})
	must(t, err)
	return b
}

// conformance compares a bucket with the files in dir, which hold its objects.
func conformance(t *testing.T, b objectstore.Bucket, dir string) {
	ctx := t.Context()
	lists := func(prefix string, depth objectstore.Depth, want ...string) {
		t.Helper()
		got, err := b.List(ctx, prefix, depth)
		if slices.Sort(got); err != nil || !slices.Equal(got, want) {
			t.Errorf("list %q: %v, %v; want %v", prefix, got, err, want)
		}
	}
	lists("a/", objectstore.Recursive)
	var keys []string
	for i := range 40 {
		key := fmt.Sprintf("a/%d/%02d", i/20, i)
		keys = append(keys, key)
		must(t, b.Put(ctx, key, []byte(strings.Repeat(key, 9000))))
	}
	for _, key := range keys {
		got, err := b.Get(ctx, key, 54000, make([]byte, 10))
		must(t, err)
		file, err := os.ReadFile(filepath.Join(dir, key))
		if want := strings.Repeat(key, 9000); err != nil || string(got) != want || string(file) != want {
			t.Fatalf("%s: read %d bytes, stored %d: %v", key, len(got), len(file), err)
		}
	}
	for _, prefix := range []string{"", "a", "a/"} {
		lists(prefix, objectstore.Recursive, keys...)
	}
	lists("a/", objectstore.Shallow, "a/0/", "a/1/")
	lists("a/1/3", objectstore.Shallow, keys[30:]...)
	_, err := b.Get(ctx, keys[0], 53999, nil)
	testenv.WantError(t, err, starling.ErrCorrupt, "exceeds")
	for _, key := range slices.Concat(keys[:5], keys[:5]) {
		must(t, b.Delete(ctx, key))
	}
	_, err = b.Get(ctx, keys[0], 54000, nil)
	testenv.WantError(t, err, starling.ErrNotFound, keys[0])
	lists("a/", objectstore.Recursive, keys[5:]...)

	cancelled, cancel := context.WithCancel(ctx)
	cancel()
	_, err = b.List(cancelled, "a/", objectstore.Recursive)
	testenv.WantError(t, err, context.Canceled, "")
}

func TestDirectory(t *testing.T) {
	dir := t.TempDir()
	conformance(t, open(t, objectstore.Config{URL: "file://" + dir}), dir)
}

func TestS3WithFaults(t *testing.T) {
	testenv.Slow(t)
	s := storetest.Start(t)
	proxy := s.InjectFaults(t, 3)
	b := open(t, s.Config)
	conformance(t, b, s.Dir)
	for fault := range proxy.Injected {
		if proxy.Injected[fault].Load() < 10 || proxy.Pages.Load() < 10 {
			t.Errorf("fault %d: %d requests, %d later pages", fault, proxy.Injected[fault].Load(), proxy.Pages.Load())
		}
	}
	must(t, os.WriteFile(s.CredentialsFile, []byte("AWS_ACCESS_KEY_ID="+storetest.AccessKey+"\nAWS_SECRET_ACCESS_KEY=wrong"), 0o600))
	for _, down := range []bool{false, true} {
		proxy.Down.Store(down)
		if err := b.Put(t.Context(), "b", []byte("b")); err == nil || !strings.Contains(err.Error(), "403") || strings.Contains(err.Error(), storetest.AccessKey) {
			t.Errorf("a refused request: %v", err)
		}
	}
}

func TestMissingDirectoryIsNotAnEmptyStore(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "absent")
	b := open(t, objectstore.Config{URL: "file://" + dir})
	putErr := b.Put(t.Context(), "a/b", []byte("c"))
	_, listErr := b.List(t.Context(), "a/", objectstore.Recursive)
	_, getErr := b.Get(t.Context(), "a/b", 1, nil)
	_, statErr := os.Stat(dir)
	for _, err := range []error{putErr, listErr, getErr, b.Delete(t.Context(), "a/b"), statErr} {
		testenv.WantError(t, err, os.ErrNotExist, dir)
	}
}

func TestBadSettings(t *testing.T) {
	for _, c := range []objectstore.Config{
		{}, {URL: "gs://bucket"}, {URL: "s3://"}, {URL: "s3://user:hunter2@bucket"}, {URL: "s3://host:9000/bucket"}, {URL: "s3://bucket/a/../b"},
		{URL: "s3://bucket?key=hunter2"}, {URL: "file://mnt/backup"}, {URL: "/mnt/backup"}, {URL: "file:///mnt", Region: "eu"},
		{URL: "s3://bucket", Endpoint: "localhost:9000"}, {URL: "s3://bucket", Endpoint: "http://u:hunter2@localhost"},
		{URL: "s3://bucket", Endpoint: "http://localhost/bucket"}, {URL: "s3://bucket", InstanceRole: true, CredentialsFile: "keys"},
		{URL: "s3://bucket", Encryption: "hunter2"}, {URL: "s3://bucket", Encryption: "AES256", KMSKeyID: "k"},
		{URL: "s3://bucket", Encryption: "aws:kms", KMSKeyID: "k\n"}, {URL: "file:///mnt", Encryption: "AES256"},
		{URL: "s3://bucket", Endpoint: "http://127.0.0.1:9000", VirtualHost: true},
	} {
		if err := c.Check(); err == nil || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

func TestCredentialSources(t *testing.T) {
	var signed atomic.Value
	mock := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		signed.Store(r.Header.Get("Authorization"))
		w.WriteHeader(http.StatusNoContent)
	}))
	defer mock.Close()
	c := objectstore.Config{URL: "s3://bucket", Endpoint: mock.URL, Region: "test"}
	signsAs := func(id string) {
		t.Helper()
		if must(t, open(t, c).Delete(t.Context(), "a")); !strings.Contains(signed.Load().(string), "Credential="+id+"/") {
			t.Errorf("signed with %s, want %s", signed.Load(), id)
		}
	}
	t.Setenv("AWS_ACCESS_KEY_ID", "")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "secret")
	t.Setenv("AWS_SESSION_TOKEN", "")
	if err := c.CheckCredentials(); err == nil || !strings.Contains(err.Error(), "AWS_ACCESS_KEY_ID") {
		t.Errorf("without a key: %v", err)
	}
	t.Setenv("AWS_ACCESS_KEY_ID", "environment")
	signsAs("environment")
	c.CredentialsFile = testenv.WriteFile(t, "keys", "[default]\r\naws_access_key_id = file\r\naws_secret_access_key = s\r\n[other]\r\naws_access_key_id = other\r\n")
	signsAs("file")
	c.CredentialsFile = testenv.WriteFile(t, "keys", "")
	if err := c.CheckCredentials(); err == nil || !strings.Contains(err.Error(), "default profile") {
		t.Errorf("without a key: %v", err)
	}
}
