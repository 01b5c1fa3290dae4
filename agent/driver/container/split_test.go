package container

import (
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/starlingdeploy/starling/artifact/oci"
	"github.com/starlingdeploy/starling/internal/testenv/testdisk"
	"github.com/starlingdeploy/starling/internal/testenv/testimage"
)

const (
	firstPack = "/layers/000/0000000000000000"
	skeleton  = "/layers/000/skeleton"
)

// split returns the release with a split layer.
func (r release) split(t *testing.T) release {
	saved := testimage.Image{Layers: [][]byte{testimage.Layer(r.entries...)}}.DockerSave()
	src, err := oci.OpenFiles(t.Context(), fstest.MapFS{"save.tar": {Data: saved}}, "save.tar", t.TempDir())
	must(t, err)
	r.Image, err = src.ImportSplit(t.Context(), "", t.TempDir()+"/image", nil)
	must(t, errors.Join(err, src.Close()))
	return r
}

// rebuilt returns version 1 with the times of another, and with a split layer.
func rebuilt(t *testing.T, version int) release {
	r := newRelease(t, version)
	r.entries[0].Body = []byte("1")
	return r.split(t)
}

// withoutContent leaves a release with only the digests of its files.
func (r release) withoutContent(t *testing.T) release {
	pack, err := os.ReadFile(r.Dir + firstPack)
	clear(pack)
	must(t, errors.Join(err, os.WriteFile(r.Dir+firstPack, pack, 0o600)))
	return r
}

func wantMismatch(t *testing.T, what string, err error) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), "digest mismatch") {
		t.Errorf("%s: got %v", what, err)
	}
}

func TestARebuiltLayerIsNotRead(t *testing.T) {
	s, v1, v2 := storeOn(t, testdisk.New(t, "ext4")), rebuilt(t, 1), rebuilt(t, 2)
	must(t, errors.Join(v1.unpack(t.Context(), s), os.Remove(v2.Dir+firstPack), v2.unpack(t.Context(), s, v1.Image)))
	keep(t, s, v2.Dir)
	v2.check(t, s)
	wantStored(t, s, layerFiles)
}

func TestTarFilesAndSplitLayersShareContent(t *testing.T) {
	s, asTar, asSplit := storeOn(t, testdisk.New(t, "ext4")), newRelease(t, 1), newRelease(t, 2).split(t)
	must(t, errors.Join(asTar.unpack(t.Context(), s), asSplit.unpack(t.Context(), s, asTar.Image)))
	wantStored(t, s, layerFiles+1)
	asTar.check(t, s)
	asSplit.check(t, s)
}

func TestASplitLayerIsUnpackedWithoutStubs(t *testing.T) {
	s, r := storeOn(t, testdisk.New(t, "ext4")), rebuilt(t, 1)
	s.probed, s.plain = true, true
	must(t, r.unpack(t.Context(), s))
	r.check(t, s)
	wantMismatch(t, "a damaged pack", rebuilt(t, 2).withoutContent(t).unpack(t.Context(), s, r.Image))
}

func TestADamagedPackIsNotStored(t *testing.T) {
	s, r := storeOn(t, testdisk.New(t, "ext4")), rebuilt(t, 1)
	wantMismatch(t, "a trusted pack", rebuilt(t, 2).withoutContent(t).unpack(t.Context(), s, r.Image))
	wantStored(t, s, 0)
}

func TestDigestsGiveNoFileOfAnotherApp(t *testing.T) {
	s, others, own := storeOn(t, testdisk.New(t, "ext4")), rebuilt(t, 1), newRelease(t, 2).split(t)
	must(t, errors.Join(others.unpack(t.Context(), s), own.unpack(t.Context(), s)))
	wantMismatch(t, "the same layer", rebuilt(t, 1).withoutContent(t).unpack(t.Context(), s, own.Image))
	wantMismatch(t, "the same files", rebuilt(t, 3).withoutContent(t).unpack(t.Context(), s, own.Image))

	withPacksOf := func(r, from release) release {
		packs := regexp.MustCompile(`"packs":\[.*?\]`)
		config, err := os.ReadFile(filepath.Join(r.Dir, oci.ConfigName))
		source, sourceErr := os.ReadFile(filepath.Join(from.Dir, oci.ConfigName))
		must(t, errors.Join(err, sourceErr, os.WriteFile(filepath.Join(r.Dir, oci.ConfigName), packs.ReplaceAll(config, packs.Find(source)), 0o600)))
		return r
	}
	wantMismatch(t, "files under the digest of a trusted pack", withPacksOf(rebuilt(t, 3).withoutContent(t), own).unpack(t.Context(), s, own.Image))
	wantMismatch(t, "a pack for later images to trust", withPacksOf(newRelease(t, 2).split(t), others).unpack(t.Context(), s, own.Image))

	text, err := os.ReadFile(others.Dir + skeleton)
	must(t, err)
	asTar := t.TempDir()
	must(t, os.Mkdir(asTar+"/layers", 0o700))
	for name, content := range (testimage.Image{Layers: [][]byte{text}}).Artifact() {
		must(t, os.WriteFile(filepath.Join(asTar, name), content, 0o600))
	}
	if s.Unpack(t.Context(), asTar, asTar+".verified", nil) == nil {
		t.Error("a skeleton passed for a tar file")
	}
}

// An app can deploy a verified artifact again without a container, and then write to its files.
func TestARewrittenConfigurationIsNotVerified(t *testing.T) {
	s, others := storeOn(t, testdisk.New(t, "ext4")), rebuilt(t, 1)
	config, err := os.ReadFile(filepath.Join(others.Dir, oci.ConfigName))
	must(t, errors.Join(err, others.unpack(t.Context(), s)))
	for _, byPreviousRelease := range []bool{false, true} {
		own := newRelease(t, 2)
		marker := own.Dir + ".verified"
		if must(t, own.unpack(t.Context(), s)); byPreviousRelease {
			must(t, os.Truncate(marker, 0))
		}
		if !IsVerified(own.Image, marker) {
			t.Error("the image does not count as verified")
		}
		must(t, os.WriteFile(filepath.Join(own.Dir, oci.ConfigName), config, 0o600))
		rewritten, err := oci.Open(own.Dir)
		if must(t, err); IsVerified(rewritten, marker) || own.unpack(t.Context(), s) == nil {
			t.Error("the image got another app's layer")
		}
	}
}
