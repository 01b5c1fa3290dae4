package oci

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/starlingdeploy/starling/internal/testenv/testimage"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func layer(name, content string) []byte {
	return testimage.Files(map[string][]byte{name: []byte(content)})
}

func pull(t *testing.T, reference, credentials, arch, cache string) (*Image, error) {
	t.Helper()
	ref, err := starling.ParseImageRef("image", reference)
	if err != nil {
		t.Fatal(err)
	}
	src, err := OpenRegistry(t.Context(), ref, Access{Credentials: credentials})
	if err != nil {
		return nil, err
	}
	src.Cache = cache
	img, err := src.Import(t.Context(), arch, filepath.Join(t.TempDir(), "image"))
	if err == nil && cache != "" {
		err = src.PruneCache()
	}
	return img, errors.Join(err, src.Close())
}

func wantLayers(t *testing.T, img *Image, err error, layers ...[]byte) {
	t.Helper()
	if err != nil || len(img.DiffIDs) != len(layers) {
		t.Fatalf("got %+v, %v; want %d layers", img, err, len(layers))
	}
	for i, want := range layers {
		if got, err := os.ReadFile(img.layerPath(i)); err != nil || !bytes.Equal(got, want) {
			t.Errorf("layer %d differs: %v", i, err)
		}
	}
}

func TestPullStoresPlainLayers(t *testing.T) {
	t.Parallel()
	r, base, top := testimage.NewRegistry(t), layer("base", "b"), layer("top", "t")
	for _, compression := range []string{"", "gzip", "zstd"} {
		for _, docker := range []bool{false, true} {
			pinned := r.Push("1", testimage.Image{Layers: [][]byte{base, top, base}, Compression: compression, Docker: docker})
			for _, version := range []string{":1", "@" + pinned.String()} {
				img, err := pull(t, r.Host+"/shop"+version, testimage.Credentials, "", t.TempDir())
				wantLayers(t, img, err, base, top, base)
				if manifest, err := os.ReadFile(filepath.Join(img.Dir, manifestName)); err != nil || starling.DigestOf(manifest).String() != pinned.String() {
					t.Errorf("the manifest is not the registry's: %v", err)
				}
			}
		}
	}
}

func TestPullChoosesTheArchitectureAndReusesLayers(t *testing.T) {
	t.Parallel()
	r, base, cache := testimage.NewRegistry(t), layer("base", "b"), t.TempDir()
	r.Push("1", testimage.Image{Arch: "amd64", Layers: [][]byte{base, layer("a", "amd64")}}, testimage.Image{Arch: "arm64", Layers: [][]byte{base, layer("a", "arm64")}})
	for _, arch := range starling.Architectures {
		img, err := pull(t, r.Host+"/shop:1", testimage.Credentials, arch, cache)
		wantLayers(t, img, err, base, layer("a", arch))
	}
	if kept, err := os.ReadDir(cache); err != nil || len(kept) != 2 || r.Downloads(base) != 1 {
		t.Errorf("%d layers are cached, and the base was fetched %d times: %v", len(kept), r.Downloads(base), err)
	}
}

func TestPullErrors(t *testing.T) {
	t.Parallel()
	r, good, bad := testimage.NewRegistry(t), layer("a", "good"), layer("a", "hurt")
	r.Push("arm", testimage.Image{Arch: "arm64", Layers: [][]byte{good}})
	r.Push("index", testimage.Image{Arch: "arm64", Layers: [][]byte{good}}, testimage.Image{Arch: "s390x", Layers: [][]byte{good}})
	r.Push("corrupt", testimage.Image{Arch: "amd64", Layers: [][]byte{bad}})
	r.Push("empty", testimage.Image{Arch: "amd64"})
	r.Replace(bad, good)
	for _, c := range []struct{ tag, credentials, want string }{
		{"missing", testimage.Credentials, "image not found"},
		{"arm", "robot:wrong-password", "denied access (HTTP 401)"},
		{"arm", "wrong-password", "USER:PASSWORD"},
		{"arm", testimage.Credentials, "the image is for arm64, not amd64"},
		{"index", testimage.Credentials, "linux/arm64, linux/s390x, not linux/amd64"},
		{"corrupt", testimage.Credentials, "layer 1 of 1: digest mismatch"},
		{"empty", testimage.Credentials, "0 layers"},
	} {
		if _, err := pull(t, r.Host+"/shop:"+c.tag, c.credentials, "amd64", ""); err == nil || !strings.Contains(err.Error(), c.want) || strings.Contains(err.Error(), "-password") {
			t.Errorf("%s: got %v, want %q", c.tag, err, c.want)
		}
	}
}

func TestPullWithACredentialHelper(t *testing.T) {
	r, dir := testimage.NewRegistry(t), t.TempDir()
	r.Push("1", testimage.Image{Layers: [][]byte{layer("a", "")}})
	helper := "#!/bin/sh\necho '{\"Username\": \"robot\", \"Secret\": \"registry-password\"}'\n"
	if err := errors.Join(os.WriteFile(dir+"/docker-credential-test", []byte(helper), 0o755),
		os.WriteFile(dir+"/config.json", []byte(`{"credHelpers": {"`+r.Host+`": "test"}}`), 0o600)); err != nil {
		t.Fatal(err)
	}
	t.Setenv("DOCKER_CONFIG", dir)
	t.Setenv("PATH", dir)
	img, err := pull(t, r.Host+"/shop:1", "", "", "")
	wantLayers(t, img, err, layer("a", ""))
}

func TestRegistryAddresses(t *testing.T) {
	for address, allowed := range map[string]bool{
		"169.254.169.254:80": false, "[::ffff:169.254.0.1]:80": false, "[fd00:ec2::254]:80": false, "[fe80::1%eth0]:80": false, "10.0.0.1:5000": true,
	} {
		if err := checkAddress(address); (err == nil) != allowed {
			t.Errorf("%s: %v", address, err)
		}
	}
	access := Access{Insecure: []string{"lan:5000"}}
	for registry, plain := range map[string]bool{"lan:5000": true, "lan": false, "[::1]:5000": true, "localhost.example": false} {
		if access.allowsHTTP(registry) != plain {
			t.Errorf("%s: plain HTTP should be %v", registry, plain)
		}
	}
}

func importFile(t *testing.T, files fstest.MapFS, name string) (*Image, error) {
	t.Helper()
	src, err := OpenFiles(t.Context(), files, name, t.TempDir())
	if err != nil {
		return nil, err
	}
	img, err := src.Import(t.Context(), "", filepath.Join(t.TempDir(), "image"))
	return img, errors.Join(err, src.Close())
}

func TestImportFromFiles(t *testing.T) {
	t.Parallel()
	img := testimage.Image{Layers: [][]byte{layer("a", "1"), layer("b", "2")}, Compression: "gzip"}
	other := testimage.Image{Arch: "s390x", Layers: [][]byte{layer("c", "3")}}
	files := fstest.MapFS{
		"layout.tar": {Data: testimage.Files(testimage.Layout(other, img))}, "save.tar": {Data: img.DockerSave()},
		"save.tar.gz": {Data: testimage.Compress("gzip", img.DockerSave())}, "text": {Data: []byte("hello")},
	}
	for name, content := range testimage.Layout(img) {
		files["layout/"+name] = &fstest.MapFile{Data: content}
	}
	for _, name := range []string{"layout", "layout.tar", "save.tar", "save.tar.gz"} {
		got, err := importFile(t, files, name)
		wantLayers(t, got, err, img.Layers...)
	}
	for _, name := range []string{"text", "layout/blobs"} {
		if _, err := importFile(t, files, name); !errors.Is(err, errNoImage) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func FuzzImportArchive(f *testing.F) {
	img := testimage.Image{Layers: [][]byte{layer("a", "1")}}
	f.Add(img.DockerSave())
	f.Add(testimage.Files(testimage.Layout(img, img)))
	f.Fuzz(func(t *testing.T, archive []byte) {
		got, err := importFile(t, fstest.MapFS{"a": {Data: archive}}, "a")
		for i := 0; err == nil && i < len(got.DiffIDs); i++ {
			if err := verifyFile(t.Context(), got.layerPath(i), got.DiffIDs[i]); err != nil {
				t.Errorf("imported a layer that differs from its diffID: %v", err)
			}
		}
	})
}
