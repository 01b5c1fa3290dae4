package worker

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/artifact/oci"
	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/internal/testenv/testimage"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// rebuiltLayer has 20 MB of files that only get another time, and one that holds the version.
func rebuiltLayer(version int) []byte {
	source, at := rand.NewChaCha8([32]byte{}), time.Unix(int64(version), 0)
	entries := []testimage.Entry{{Name: "version", Mode: 0o644, ModTime: at, Body: fmt.Append(nil, version)}}
	for i := range 4 {
		e := testimage.Entry{Name: fmt.Sprint("lib/", i), Mode: 0o644, ModTime: at, Body: make([]byte, 5<<20)}
		_, _ = source.Read(e.Body)
		entries = append(entries, e)
	}
	return testimage.Layer(entries...)
}

// importing runs a job that imports an image with split layers.
func (r *rig) importing(t *testing.T, image string) *rig {
	job := jobFor("", "", "")
	job.App.Build, job.App.Source = nil, starling.SourceSpec{Image: strings.TrimSuffix(image, ":1"), ImageSecret: "LOGIN"}
	job.App.SetDefaults()
	job.Image, job.ImageForm.Split, job.Secrets = image, true, rpc.SecretValues{"LOGIN": []byte(testimage.Credentials)}
	r.leader = newTestLeader(job)
	r.cfg.Leader = r.leader
	r.open(t)
	stop := r.start(t)
	r.wait(t)
	stop()
	return r
}

// flattened returns a directory with the files of the image that the last job has stored.
func (r *rig) flattened(t *testing.T) string {
	t.Helper()
	dir, root := t.TempDir(), t.TempDir()
	for name, content := range r.blobs.files(t, r.mustComplete(t).Artifact.Digest) {
		if file := filepath.Join(dir, name); content != "" {
			if err := errors.Join(os.MkdirAll(filepath.Dir(file), 0o700), os.WriteFile(file, []byte(content), 0o600)); err != nil {
				t.Fatal(err)
			}
		}
	}
	img, err := oci.Open(dir)
	if err == nil {
		err = img.Flatten(t.Context(), root)
	}
	if err != nil {
		t.Fatal(err)
	}
	return root
}

func TestARebuiltLayerUploadsOnlyWhatChanged(t *testing.T) {
	r, registry := newRig(t, SandboxOff), testimage.NewRegistry(t)
	image := registry.Host + "/shop:1"
	registry.Push("1", testimage.Image{Layers: [][]byte{rebuiltLayer(1)}})
	first := r.importing(t, image).mustComplete(t).Artifact.Digest
	if again := r.importing(t, image).mustComplete(t).Artifact.Digest; again != first || registry.Downloads(rebuiltLayer(1)) != 1 {
		t.Errorf("the same image gave %s and %s, in %d downloads", first, again, registry.Downloads(rebuiltLayer(1)))
	}
	stored := func() (n int) {
		for _, chunk := range r.blobs.chunks {
			n += len(chunk)
		}
		return n
	}
	before := stored()
	registry.Push("1", testimage.Image{Layers: [][]byte{rebuiltLayer(2)}})
	version, err := os.ReadFile(r.importing(t, image).flattened(t) + "/version")
	if added := stored() - before; err != nil || string(version) != "2" || added > 10_000 {
		t.Errorf("version %q took %d bytes: %v", version, added, err)
	}
}

func TestALayerIsUploadedWhileItIsPulled(t *testing.T) {
	r, registry, layer := newRig(t, SandboxOff), testimage.NewRegistry(t), rebuiltLayer(1)
	registry.Push("1", testimage.Image{Layers: [][]byte{layer}})
	uploaded := make(chan struct{})
	notify := sync.OnceFunc(func() { close(uploaded) })
	r.blobs.onPut = func(context.Context) error { notify(); return nil }
	registry.Inject(func(w http.ResponseWriter, req *http.Request, normal http.HandlerFunc) {
		answer := httptest.NewRecorder()
		if normal(answer, req); !bytes.Equal(answer.Body.Bytes(), layer) {
			normal(w, req)
			return
		}
		_, _ = w.Write(layer[:len(layer)/2])
		select {
		case <-uploaded:
			_, _ = w.Write(layer[len(layer)/2:])
		case <-req.Context().Done():
		}
	})
	r.importing(t, registry.Host+"/shop:1").flattened(t)
}

func TestADamagedLayerGivesNoManifest(t *testing.T) {
	r, registry := newRig(t, SandboxOff), testimage.NewRegistry(t)
	registry.Push("1", testimage.Image{Layers: [][]byte{rebuiltLayer(1)}})
	registry.Replace(rebuiltLayer(1), rebuiltLayer(2))
	if r.importing(t, registry.Host+"/shop:1").mustFail(t, "layer 1 of 1: digest mismatch"); len(r.blobs.manifests) > 0 {
		t.Error("a manifest was stored")
	}
}

func TestDockerfileWithSplitLayers(t *testing.T) {
	d := newDockerRig(t)
	split := func(j *rpc.Job) { j.ImageForm.Split = true }
	d.unstamped = true
	const file = "FROM BASE\n" + randomStep + "COPY version /\n"
	first := d.build(split, "Dockerfile", file, "version", "1").mustComplete(t).Artifact.Digest
	random := d.random()
	if again := d.build(split, "unused", "1").mustComplete(t).Artifact.Digest; again != first {
		t.Errorf("cached layers gave %s after %s", again, first)
	}
	version, err := os.ReadFile(d.build(split, "version", "2").flattened(t) + "/version")
	kept, _ := filepath.Glob(filepath.Join(d.cfg.DataDir, layersDir, "hello", "exported-split", "*", "skeleton"))
	if err != nil || string(version) != "2" || d.random() != random || len(kept) != 3 {
		t.Errorf("version %q, %s after %s, %d cached layers: %v", version, d.random(), random, len(kept), err)
	}
}
