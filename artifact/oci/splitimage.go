package oci

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/opencontainers/go-digest"
	v1 "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// sourceConfigName has the image's own configuration if its layers are split, because ConfigName then describes those.
const sourceConfigName = "image.source.json"

// splitMark is the only diffID in the ConfigName of a split image.
const splitMark digest.Digest = starling.SplitImageMark

// configFile is what Starling reads of an image's configuration.
type configFile struct {
	v1.Platform
	Config v1.ImageConfig `json:"config"`
	RootFS v1.RootFS      `json:"rootfs"`
}

// splitConfig is the ConfigName of a split image.
type splitConfig struct {
	configFile
	Layers []splitLayer `json:"layers"`
}

// splitLayer describes a layer that is stored as a skeleton and packs.
type splitLayer struct {
	DiffID   digest.Digest   `json:"diff_id"` // verified only by the import
	Size     int64           `json:"size"`    // of the tar file
	Skeleton digest.Digest   `json:"skeleton"`
	Packs    []digest.Digest `json:"packs,omitempty"` // in the skeleton's order; see listing
}

func (l *splitLayer) check() error {
	if l.Size < 0 || l.Size > MaxBytes {
		return errTooLarge
	}
	for _, d := range append([]digest.Digest{l.DiffID, l.Skeleton}, l.Packs...) {
		if err := checkDigest(d); err != nil {
			return err
		}
	}
	return nil
}

// parseStored reads the ConfigName of an artifact, in either form.
func parseStored(dir string, text []byte) (*Image, error) {
	c, err := decodeConfig(text)
	if err != nil {
		return nil, err
	}
	if len(c.RootFS.DiffIDs) != 1 || c.RootFS.DiffIDs[0] != splitMark {
		return c.image(dir)
	}
	var stored splitConfig
	if err := json.Unmarshal(text, &stored); err != nil {
		return nil, fmt.Errorf("read the image's configuration: %w", err)
	}
	var size int64
	c.RootFS.DiffIDs = nil
	for _, l := range stored.Layers {
		if err := l.check(); err != nil {
			return nil, err
		}
		if size += l.Size; size > MaxBytes {
			return nil, errTooLarge
		}
		c.RootFS.DiffIDs = append(c.RootFS.DiffIDs, l.DiffID)
	}
	img, err := c.image(dir)
	if err == nil {
		img.split = stored.Layers
	}
	return img, err
}

func (img *Image) writeSplitConfig() error {
	c := splitConfig{Layers: img.split}
	c.OS, c.Architecture, c.Config, c.RootFS = "linux", img.Arch, img.Config, v1.RootFS{Type: "layers", DiffIDs: []digest.Digest{splitMark}}
	text, err := json.Marshal(c)
	if err == nil && len(text) > maxDocumentBytes {
		err = errors.New("the image's configuration and the list of its files are too large together")
	}
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(img.Dir, ConfigName), text, 0o600)
}

// splitPath returns the directory of a split layer, relative to its artifact.
func splitPath(i int) string { return fmt.Sprintf("%s/%03d", layersDir, i) }

func (img *Image) splitDir(i int) string { return filepath.Join(img.Dir, splitPath(i)) }

// IsSplit reports whether the layers are split.
func (img *Image) IsSplit() bool { return img.split != nil }

// Claims returns a digest of all that verifying the layers proves: their IDs, and their packs.
func (img *Image) Claims() string {
	sum := digest.SHA256.Digester()
	for i, id := range img.LayerIDs() {
		_, _ = fmt.Fprintln(sum.Hash(), id)
		if img.split != nil {
			_, _ = fmt.Fprintln(sum.Hash(), img.split[i].Packs)
		}
	}
	return sum.Digest().String()
}

// Trust spares img from verifying the packs that one of the verified images has too. Those must belong to the same app:
// an app gets a stored file only if it has once presented its content.
func (img *Image) Trust(verified []*Image) {
	img.trusted = map[digest.Digest]bool{}
	for _, other := range verified {
		for _, l := range other.split {
			for _, pack := range l.Packs {
				img.trusted[pack] = true
			}
		}
	}
}

func (img *Image) trusts(pack digest.Digest) bool { return img.trusted[pack] }
