package bench

import (
	"archive/tar"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strconv"
	"time"

	"github.com/klauspost/compress/gzip"
	"github.com/opencontainers/go-digest"
	v1 "github.com/opencontainers/image-spec/specs-go/v1"
	"oras.land/oras-go/v2"
	"oras.land/oras-go/v2/registry/remote"

	"github.com/starlingdeploy/starling/internal/retry"
)

const (
	imageFileBytes   = 64 << 10
	imageChangeBytes = 1000
)

// startRegistry starts docker-registry on the first seed, and pushes versions of the image.
func (r *imageRun) startRegistry(ctx context.Context, procs *crew, versions int) error {
	host, config := r.seedHosts()[0], filepath.Join(r.work, "registry.yml")
	r.registry = host.IP + ":5000"
	text := fmt.Sprintf("version: 0.1\nstorage: {filesystem: {rootdirectory: %q}}\nhttp: {addr: %q}\n", filepath.Join(r.work, "blobs"), r.registry)
	if err := os.WriteFile(config, []byte(text), 0o600); err != nil {
		return err
	}
	if _, err := procs.start(host, filepath.Join(r.work, "registry"), "docker-registry", "serve", config); err != nil {
		return err
	}
	for {
		c, err := host.Dial(ctx, "tcp", r.registry)
		if err == nil {
			_ = c.Close() // nothing was sent
			break
		}
		if err := errors.Join(procs.check(), retry.Sleep(ctx, sampleEvery)); err != nil {
			return err
		}
	}
	repo, err := remote.NewRepository(r.registry + "/bench")
	if err != nil {
		return err
	}
	repo.PlainHTTP, repo.Client = true, &http.Client{Transport: &http.Transport{DialContext: host.Dial, DisableKeepAlives: true}}
	for version := 0; version < versions && err == nil; version++ {
		r.tell.Tell("making the image", float64(version), float64(versions), "versions")
		err = r.pushImage(ctx, repo, version)
	}
	return err
}

// pushImage pushes an image of two layers: sleep with its libraries, and the content.
func (r *imageRun) pushImage(ctx context.Context, repo *remote.Repository, version int) error {
	config := v1.Image{
		Platform: v1.Platform{OS: "linux", Architecture: runtime.GOARCH}, RootFS: v1.RootFS{Type: "layers"},
		Config: v1.ImageConfig{Cmd: []string{"/bin/sleep", "1000000"}},
	}
	var layers []v1.Descriptor
	for _, write := range []func(*tar.Writer) error{
		func(w *tar.Writer) error { return writeSleep(ctx, w) },
		func(w *tar.Writer) error { return writeContent(w, r.bytes, version) },
	} {
		layer, diffID, err := r.pushLayer(ctx, repo, write)
		if err != nil {
			return err
		}
		layers, config.RootFS.DiffIDs = append(layers, layer), append(config.RootFS.DiffIDs, diffID)
	}
	r.res.CompressedBytes = layers[0].Size + layers[1].Size
	text, err := json.Marshal(config)
	if err != nil {
		return err
	}
	d, err := oras.PushBytes(ctx, repo, v1.MediaTypeImageConfig, text)
	if err == nil {
		d, err = oras.PackManifest(ctx, repo, oras.PackManifestVersion1_0, "", oras.PackManifestOptions{Layers: layers, ConfigDescriptor: &d})
	}
	if err != nil {
		return err
	}
	return repo.Tag(ctx, d, strconv.Itoa(version))
}

func (r *imageRun) pushLayer(ctx context.Context, repo *remote.Repository, write func(*tar.Writer) error) (d v1.Descriptor, diffID digest.Digest, err error) {
	f, err := os.CreateTemp(r.work, "layer-")
	if err != nil {
		return d, "", err
	}
	defer func() { err = errors.Join(err, f.Close(), os.Remove(f.Name())) }()
	plain, compressed := digest.SHA256.Digester(), digest.SHA256.Digester()
	z := gzip.NewWriter(io.MultiWriter(f, compressed.Hash()))
	w := tar.NewWriter(io.MultiWriter(z, plain.Hash()))
	if err := errors.Join(write(w), w.Close(), z.Close()); err != nil {
		return d, "", err
	}
	d = v1.Descriptor{MediaType: v1.MediaTypeImageLayerGzip, Digest: compressed.Digest()}
	if d.Size, err = f.Seek(0, io.SeekCurrent); err != nil {
		return d, "", err
	}
	return d, plain.Digest(), repo.Push(ctx, d, io.NewSectionReader(f, 0, d.Size))
}

func writeEntry(w *tar.Writer, name string, content []byte, modified time.Time) error {
	if err := w.WriteHeader(&tar.Header{Name: name, Mode: 0o755, Size: int64(len(content)), ModTime: modified}); err != nil {
		return err
	}
	_, err := w.Write(content)
	return err
}

func writeSleep(ctx context.Context, w *tar.Writer) error {
	libraries, err := exec.CommandContext(ctx, "ldd", "/bin/sleep").Output()
	if err != nil {
		return fmt.Errorf("ldd /bin/sleep: %w", err)
	}
	for _, path := range append(regexp.MustCompile(`/\S+`).FindAllString(string(libraries), -1), "/bin/sleep") {
		content, err := os.ReadFile(path)
		if err == nil {
			err = writeEntry(w, path[1:], content, time.Unix(1, 0))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// writeContent writes files that compress to 40%, as programs do. In each version one file grows, and every file has a new time.
func writeContent(w *tar.Writer, size int64, version int) error {
	const block, random = 320, 128
	files, source, content := int(size/imageFileBytes), rand.NewChaCha8([32]byte{}), make([]byte, imageFileBytes)
	for i := range files {
		for at := 0; at < len(content); at += block {
			_, _ = source.Read(content[at : at+random]) // it cannot fail
		}
		own := content
		if i == files/2 {
			own = append(bytes.Repeat([]byte{'x'}, version*imageChangeBytes), content...)
		}
		if err := writeEntry(w, fmt.Sprintf("app/%03d/%d", i/200, i), own, time.Unix(1_700_000_000+int64(version), 0)); err != nil {
			return err
		}
	}
	return nil
}
