// Package testimage makes small container images and serves them from a mock registry, for tests.
package testimage

import (
	"archive/tar"
	"bytes"
	"encoding/json"
	"fmt"
	"hash/maphash"
	"maps"
	"os"
	"os/exec"
	"regexp"
	"runtime"
	"slices"
	"sync"
	"testing"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zstd"
	"github.com/opencontainers/go-digest"
	v1 "github.com/opencontainers/image-spec/specs-go/v1"
)

// Entry is one entry of a layer. A header without a type is a file.
type Entry struct {
	tar.Header
	Body []byte
}

// Layer returns a tar archive.
func Layer(entries ...Entry) []byte {
	var b bytes.Buffer
	w := tar.NewWriter(&b)
	for _, e := range entries {
		e.Size = int64(len(e.Body))
		must(w.WriteHeader(&e.Header))
		_, err := w.Write(e.Body)
		must(err)
	}
	must(w.Close())
	return b.Bytes()
}

// Files returns a layer of executable files.
func Files(files map[string][]byte) []byte {
	var entries []Entry
	for _, name := range slices.Sorted(maps.Keys(files)) {
		entries = append(entries, Entry{tar.Header{Name: name, Mode: 0o755}, files[name]})
	}
	return Layer(entries...)
}

// Programs returns a layer that has programs of this computer in /bin, by name, and their libraries.
func Programs(t testing.TB, programs map[string]string) []byte {
	t.Helper()
	paths := map[string]string{}
	for name, program := range programs {
		path, err := exec.LookPath(program)
		if err != nil {
			t.Fatal(err)
		}
		paths["bin/"+name] = path
		libraries, _ := exec.CommandContext(t.Context(), "ldd", path).Output() // it fails for a static program
		for _, library := range regexp.MustCompile(`/\S+`).FindAllString(string(libraries), -1) {
			paths[library[1:]] = library
		}
	}
	files := map[string][]byte{}
	for name, path := range paths {
		var err error
		if files[name], err = os.ReadFile(path); err != nil {
			t.Fatal(err)
		}
	}
	return Files(files)
}

// NeedRuntime skips the test unless it runs as root on a computer with the container runtime.
func NeedRuntime(t testing.TB, name string) {
	t.Helper()
	if _, err := exec.LookPath(name); err != nil || os.Geteuid() != 0 {
		t.Skipf("needs root and %s", name)
	}
}

// Image describes an image.
type Image struct {
	Arch        string // empty: this computer's
	Config      v1.ImageConfig
	Layers      [][]byte
	Compression string // gzip, zstd, or empty
	Docker      bool   // Docker's media types
}

func (img Image) config() []byte {
	c := v1.Image{Platform: img.platform(), Config: img.Config, RootFS: v1.RootFS{Type: "layers"}}
	for _, layer := range img.Layers {
		c.RootFS.DiffIDs = append(c.RootFS.DiffIDs, diffID(layer))
	}
	return marshal(c)
}

var (
	diffIDs    sync.Map // by maphash of the layer, which is much cheaper than SHA-256
	diffIDSeed = maphash.MakeSeed()
)

// diffID returns a layer's digest, and computes it once for a layer that many images share.
func diffID(layer []byte) digest.Digest {
	key := maphash.Bytes(diffIDSeed, layer)
	if d, ok := diffIDs.Load(key); ok {
		return d.(digest.Digest)
	}
	d := digest.FromBytes(layer)
	diffIDs.Store(key, d)
	return d
}

func (img Image) platform() v1.Platform {
	if img.Arch == "" {
		return v1.Platform{OS: "linux", Architecture: runtime.GOARCH}
	}
	return v1.Platform{OS: "linux", Architecture: img.Arch}
}

// Artifact returns the files of the image as an artifact.
func (img Image) Artifact() map[string][]byte {
	files := map[string][]byte{"image.config.json": img.config()}
	for i, layer := range img.Layers {
		files[fmt.Sprintf("layers/%03d.tar", i)] = layer
	}
	return files
}

// DockerSave returns the image as Docker before version 25 saves it.
func (img Image) DockerSave() []byte {
	files := map[string][]byte{"config.json": img.config()}
	var layers []string
	for i, layer := range img.Layers {
		layers = append(layers, fmt.Sprintf("%d/layer.tar", i))
		files[layers[i]] = layer
	}
	files["manifest.json"] = marshal([]map[string]any{{"Config": "config.json", "Layers": layers}})
	return Files(files)
}

// Blobs are contents by digest.
type Blobs map[digest.Digest][]byte

func (b Blobs) add(mediaType string, content []byte) v1.Descriptor {
	b[digest.FromBytes(content)] = content
	return v1.Descriptor{MediaType: mediaType, Digest: digest.FromBytes(content), Size: int64(len(content))}
}

// Add stores an image, or an index of several images and an attestation, and returns its descriptor.
func (b Blobs) Add(images ...Image) v1.Descriptor {
	if len(images) > 1 {
		attestation := b.add(v1.MediaTypeImageManifest, []byte("{}"))
		attestation.Platform = &v1.Platform{OS: "unknown", Architecture: "unknown"}
		index := v1.Index{MediaType: v1.MediaTypeImageIndex, Manifests: []v1.Descriptor{attestation}}
		for _, img := range images {
			index.Manifests = append(index.Manifests, b.Add(img))
		}
		return b.add(index.MediaType, marshal(index))
	}
	img := images[0]
	m := v1.Manifest{MediaType: v1.MediaTypeImageManifest, Config: b.add(v1.MediaTypeImageConfig, img.config())}
	if img.Docker {
		m.MediaType = "application/vnd.docker.distribution.manifest.v2+json"
	}
	for _, layer := range img.Layers {
		m.Layers = append(m.Layers, b.add(v1.MediaTypeImageLayer, Compress(img.Compression, layer)))
	}
	d := b.add(m.MediaType, marshal(m))
	d.Platform = new(img.platform())
	return d
}

// Layout returns the files of an OCI layout.
func Layout(images ...Image) map[string][]byte {
	blobs := Blobs{}
	files := map[string][]byte{
		v1.ImageLayoutFile: []byte(`{"imageLayoutVersion":"1.0.0"}`),
		v1.ImageIndexFile:  marshal(v1.Index{Manifests: []v1.Descriptor{blobs.Add(images...)}}),
	}
	for d, content := range blobs {
		files["blobs/sha256/"+d.Encoded()] = content
	}
	return files
}

// Compress compresses with gzip or zstd, or not at all.
func Compress(method string, plain []byte) []byte {
	switch method {
	case "gzip":
		var b bytes.Buffer
		w, err := gzip.NewWriterLevel(&b, gzip.BestSpeed)
		must(err)
		_, err = w.Write(plain)
		must(err)
		must(w.Close())
		return b.Bytes()
	case "zstd":
		w, err := zstd.NewWriter(nil)
		must(err)
		return w.EncodeAll(plain, nil)
	}
	return plain
}

func marshal(v any) []byte {
	text, err := json.Marshal(v)
	must(err)
	return text
}

func must(err error) {
	if err != nil {
		panic(err)
	}
}
