package oci

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/opencontainers/go-digest"
	v1 "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// Limits of an image. Sizes are uncompressed, for all layers together.
const (
	MaxLayers = 127
	MaxBytes  = 32 << 30
	MaxFiles  = 2_000_000

	maxDocumentBytes = 4 << 20 // of an index, a manifest or a configuration
)

// ConfigName is the file that marks an artifact as an image.
const ConfigName = "image.config.json"

const (
	manifestName = "image.manifest.json"
	layersDir    = "layers"
)

var errNotAnImage = errors.New("the artifact is not a container image: use deploy --image, or artifact push --image")

// Image is an image in the directory of an artifact.
type Image struct {
	Dir     string
	Arch    string
	Config  v1.ImageConfig
	DiffIDs []digest.Digest // valid SHA-256 digests, the lowest layer first; see LayerID

	split   []splitLayer           // nil: the layers are tar files
	trusted map[digest.Digest]bool // packs; see Trust
}

// Open reads the configuration of the image in dir.
func Open(dir string) (*Image, error) {
	text, err := readDocument(os.DirFS(dir), ConfigName)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, errNotAnImage
	} else if err != nil {
		return nil, err
	}
	return parseStored(dir, text)
}

// parseConfig reads an image's own configuration.
func parseConfig(dir string, text []byte) (*Image, error) {
	c, err := decodeConfig(text)
	if err != nil {
		return nil, err
	}
	return c.image(dir)
}

func decodeConfig(text []byte) (c configFile, _ error) {
	if err := json.Unmarshal(text, &c); err != nil {
		return c, fmt.Errorf("read the image's configuration: %w", err)
	}
	return c, nil
}

func (c *configFile) image(dir string) (*Image, error) {
	if c.OS != "linux" {
		return nil, fmt.Errorf("the image is for the operating system %.20q, not linux", c.OS)
	}
	if n := len(c.RootFS.DiffIDs); n == 0 || n > MaxLayers {
		return nil, fmt.Errorf("the image has %d layers; 1 to %d are supported", n, MaxLayers)
	}
	for _, id := range c.RootFS.DiffIDs {
		if err := checkDigest(id); err != nil {
			return nil, err
		}
	}
	return &Image{Dir: dir, Arch: c.Architecture, Config: c.Config, DiffIDs: c.RootFS.DiffIDs}, nil
}

// CheckArch refuses an image of another architecture.
func (img *Image) CheckArch(arch string) error {
	if img.Arch != arch {
		return fmt.Errorf("%w: the image is for %.20s, not %s: set deploy.architectures, or select machines by %s",
			starling.ErrWrongArch, img.Arch, arch, starling.TagArch)
	}
	return nil
}

func (img *Image) layerPath(i int) string {
	return filepath.Join(img.Dir, layersDir, fmt.Sprintf("%03d.tar", i))
}

// LayerID returns a file name that only layers with the same files share, once they are verified. A split layer is named
// after its skeleton, because a machine does not hash its tar file. The suffix keeps a tar file from claiming that name.
func (img *Image) LayerID(i int) string {
	if img.split != nil {
		return img.split[i].Skeleton.Encoded() + "-split"
	}
	return img.DiffIDs[i].Encoded()
}

// LayerIDs returns the LayerID of each layer, the lowest first.
func (img *Image) LayerIDs() []string {
	ids := make([]string, len(img.DiffIDs))
	for i := range ids {
		ids[i] = img.LayerID(i)
	}
	return ids
}

// LayerSize returns the bytes of the tar file of layer i.
func (img *Image) LayerSize(i int) (int64, error) {
	if img.split != nil {
		return img.split[i].Size, nil
	}
	info, err := os.Stat(img.layerPath(i))
	if err != nil {
		return 0, err
	}
	return info.Size(), nil
}

// IsLayer reports whether a path in an image's artifact belongs to a layer.
func IsLayer(name string) bool {
	dir := filepath.Dir(name)
	return dir == layersDir && filepath.Ext(name) == ".tar" || filepath.Dir(dir) == layersDir
}

// SharesLayer reports whether verifying layer i of other has verified that of img too. A tar file must be the same file on
// disk. A split layer must list the same packs, because later images trust that list.
func (img *Image) SharesLayer(other *Image, i int) bool {
	if i >= len(other.DiffIDs) || img.LayerID(i) != other.LayerID(i) {
		return false
	}
	if img.split != nil {
		return slices.Equal(img.split[i].Packs, other.split[i].Packs)
	}
	a, errA := os.Lstat(img.layerPath(i))
	b, errB := os.Lstat(other.layerPath(i))
	return errA == nil && errB == nil && os.SameFile(a, b)
}

// checkDigest makes sure that a digest can be used as a file name.
func checkDigest(d digest.Digest) error {
	if d.Validate() != nil || d.Algorithm() != digest.SHA256 {
		return fmt.Errorf("%.80q is not a SHA-256 digest", string(d))
	}
	return nil
}

func readDocument(fsys fs.FS, name string) ([]byte, error) {
	f, err := openRegular(fsys, name)
	if err != nil {
		return nil, err
	}
	return readBounded(f, name)
}

// openRegular refuses pipes, which would block.
func openRegular(fsys fs.FS, name string) (io.ReadCloser, error) {
	if info, err := fs.Stat(fsys, name); err != nil {
		return nil, err
	} else if !info.Mode().IsRegular() {
		return nil, fmt.Errorf("%.200q is not a regular file", name)
	}
	return fsys.Open(name)
}

// readBounded reads and closes a JSON document.
func readBounded(r io.ReadCloser, name string) ([]byte, error) {
	text, err := io.ReadAll(io.LimitReader(r, maxDocumentBytes+1))
	if err == nil && len(text) > maxDocumentBytes {
		err = permanentError{fmt.Errorf("%.200s is larger than %d bytes", name, maxDocumentBytes)}
	}
	return text, errors.Join(err, r.Close())
}
