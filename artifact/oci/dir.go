package oci

import (
	"context"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/opencontainers/go-digest"
	v1 "github.com/opencontainers/image-spec/specs-go/v1"
)

// Config returns the configuration that WriteDir would write. Its digest identifies the image.
func (s *Source) Config(ctx context.Context, arch string) ([]byte, error) {
	_, doc, err := s.choose(ctx, arch)
	if err != nil {
		return nil, err
	}
	config, _, err := s.configOf(ctx, doc, arch, "")
	if err != nil {
		return nil, err
	}
	return withHistory(config, len(doc.Layers))
}

// WriteDir is Import in the format of the "dir" transport (containers-transports(5)). It uses Docker's media types, with which
// buildah keeps an image's SHELL and ONBUILD.
func (s *Source) WriteDir(ctx context.Context, arch, dir string) error {
	img, err := s.Import(ctx, arch, dir)
	if err != nil {
		return err
	}
	config, err := os.ReadFile(filepath.Join(dir, ConfigName))
	if err == nil {
		config, err = withHistory(config, len(img.DiffIDs))
	}
	if err != nil {
		return err
	}
	const docker = "application/vnd.docker."
	manifest, err := img.plainManifest(config, docker+"distribution.manifest.v2+json", docker+"container.image.v1+json", docker+"image.rootfs.diff.tar")
	for i, id := range img.DiffIDs {
		err = errors.Join(err, os.Rename(img.layerPath(i), filepath.Join(dir, id.Encoded())))
	}
	return errors.Join(err, os.WriteFile(filepath.Join(dir, digest.FromBytes(config).Encoded()), config, 0o600), os.WriteFile(filepath.Join(dir, dockerManifest), manifest, 0o600))
}

// Normalize makes an imported image's files depend only on its configuration and layers, and not on which of those were cached.
func (img *Image) Normalize() error {
	name := ConfigName
	if img.split != nil {
		name = sourceConfigName
	}
	config, err := os.ReadFile(filepath.Join(img.Dir, name))
	if err != nil {
		return err
	}
	manifest, err := img.plainManifest(config, v1.MediaTypeImageManifest, v1.MediaTypeImageConfig, v1.MediaTypeImageLayer)
	for i := range img.DiffIDs {
		if img.split == nil {
			err = errors.Join(err, os.Chmod(img.layerPath(i), 0o600))
		}
	}
	return errors.Join(err, os.WriteFile(filepath.Join(img.Dir, manifestName), manifest, 0o600))
}

// plainManifest describes the uncompressed layers.
func (img *Image) plainManifest(config []byte, manifestType, configType, layerType string) ([]byte, error) {
	m := v1.Manifest{MediaType: manifestType, Config: v1.Descriptor{MediaType: configType, Digest: digest.FromBytes(config), Size: int64(len(config))},
		SchemaVersion: 2}
	for i, id := range img.DiffIDs {
		size, err := img.LayerSize(i)
		if err != nil {
			return nil, err
		}
		m.Layers = append(m.Layers, v1.Descriptor{MediaType: layerType, Digest: id, Size: size})
	}
	return json.Marshal(m)
}

// withHistory gives a configuration an entry of history for each layer, if it lacks some. History is optional, but buildah
// matches cached layers by it.
func withHistory(config []byte, layers int) ([]byte, error) {
	var fields map[string]json.RawMessage
	var known struct{ History []v1.History }
	if err := errors.Join(json.Unmarshal(config, &fields), json.Unmarshal(config, &known)); err != nil {
		return nil, err
	}
	if len(slices.DeleteFunc(known.History, func(h v1.History) bool { return h.EmptyLayer || h.Created == nil })) == layers {
		return config, nil
	}
	history, err := json.Marshal(slices.Repeat([]v1.History{{Created: new(time.Unix(0, 0).UTC())}}, layers))
	if err != nil {
		return nil, err
	}
	fields["history"] = history
	return json.Marshal(fields)
}
