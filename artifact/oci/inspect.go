package oci

import (
	"context"
	"maps"
	"slices"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// Inspect describes the images that Import would choose for archs. It reads no layer.
func (s *Source) Inspect(ctx context.Context, archs []string) (*starling.ImageInfo, error) {
	info, seen := &starling.ImageInfo{Digest: s.Digest()}, map[string]bool{}
	for _, arch := range archs {
		_, doc, err := s.choose(ctx, arch)
		if err != nil {
			return nil, err
		}
		_, img, err := s.configOf(ctx, doc, arch, "")
		if err != nil {
			return nil, err
		}
		img.declare(&info.ImageDeclarations)
		for _, layer := range doc.Layers {
			if name := layer.Digest.String(); !seen[name] {
				seen[name] = true
				info.Layers++
				info.LayerBytes += max(0, min(layer.Size, MaxBytes))
			}
		}
	}
	return info, nil
}

const maxUserBytes = 80

func (img *Image) declare(to *starling.ImageDeclarations) {
	to.User = starling.Clip(img.Config.User, maxUserBytes)
	to.Add(slices.Collect(maps.Keys(img.Config.Volumes)), slices.Collect(maps.Keys(img.Config.ExposedPorts)))
}

// Declarations returns what the images of an artifact declare, for all architectures together. It reads only the chunks of
// their configurations.
func Declarations(m *starling.Manifest, chunk func(starling.Digest) ([]byte, error)) (starling.ImageDeclarations, error) {
	var all starling.ImageDeclarations
	trees := []*starling.Manifest{m}
	if m.MultiArch() {
		trees = nil
		for _, arch := range starling.Architectures {
			if tree, err := m.ForArch(arch); err == nil { // otherwise no machine of that architecture runs it
				trees = append(trees, tree)
			}
		}
	}
	if len(trees) == 0 {
		return all, starling.ErrWrongArch
	}
	for _, tree := range trees {
		text, err := storedConfig(tree, chunk)
		if err != nil {
			return all, err
		}
		img, err := parseStored("", text)
		if err != nil {
			return all, err
		}
		img.declare(&all)
	}
	return all, nil
}

func storedConfig(m *starling.Manifest, chunk func(starling.Digest) ([]byte, error)) ([]byte, error) {
	i := slices.IndexFunc(m.Files, func(f starling.File) bool { return f.Path == ConfigName })
	if i < 0 || m.Files[i].Size > maxDocumentBytes {
		return nil, errNotAnImage
	}
	var start int64 // of the file, relative to the current chunk
	for _, f := range m.Files[:i] {
		start += f.Size
	}
	var text []byte
	for _, c := range m.Chunks {
		if from, to := max(0, start), min(int64(c.Size), start+m.Files[i].Size); from < to {
			data, err := chunk(c.Digest)
			if err != nil {
				return nil, err
			}
			if len(data) != c.Size || starling.DigestOf(data) != c.Digest {
				return nil, starling.ErrCorrupt
			}
			text = append(text, data[from:to]...)
		}
		start -= int64(c.Size)
	}
	return text, nil
}
