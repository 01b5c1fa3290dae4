package starling

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// TagArch is the tag in which machines and workers report their architecture, as GOARCH names it.
const TagArch = "cpu_arch"

// Architectures are the values of DeploySpec.Architectures.
var Architectures = []string{"amd64", "arm64"}

// ErrWrongArch says that an artifact has nothing for a machine's architecture.
var ErrWrongArch = errors.New("no matching architecture")

// archDirPrefix starts the top-level directories of a multi-architecture artifact. No chunk spans two of them.
const archDirPrefix = "starling.arch."

// JoinArchs returns one manifest that holds a tree for each architecture. A tree under the key "" is returned as it is.
func JoinArchs(trees map[string]*Manifest) (*Manifest, error) {
	if m, ok := trees[""]; ok {
		return m, nil
	}
	all := &Manifest{Version: ManifestVersion}
	for _, arch := range slices.Sorted(maps.Keys(trees)) {
		m, dir := trees[arch], archDirPrefix+arch
		all.Chunker, all.Chunks = m.Chunker, append(all.Chunks, m.Chunks...)
		all.Files = append(all.Files, File{Path: dir, Kind: KindDir, Mode: 0o755})
		for _, f := range m.Files {
			f.Path = dir + "/" + f.Path
			all.Files = append(all.Files, f)
		}
	}
	return all, all.Validate()
}

// MultiArch reports whether JoinArchs made the manifest.
func (m *Manifest) MultiArch() bool {
	return len(m.Files) > 0 && strings.HasPrefix(m.Files[0].Path, archDirPrefix)
}

// ForArch returns the tree of one architecture in a valid manifest, or m itself unless it is MultiArch.
func (m *Manifest) ForArch(arch string) (*Manifest, error) {
	if !m.MultiArch() {
		return m, nil
	}
	own := &Manifest{Version: m.Version, Chunker: m.Chunker, Time: m.Time}
	var has []string
	var start, size int64 // of the tree in the concatenated content
	for _, f := range m.Files {
		if name, ok := strings.CutPrefix(f.Path, archDirPrefix+arch+"/"); ok {
			f.Path, size = name, size+f.Size
			own.Files = append(own.Files, f)
		} else if own.Files == nil {
			start += f.Size
		}
		if name, ok := strings.CutPrefix(f.Path, archDirPrefix); ok && !strings.Contains(name, "/") {
			has = append(has, name)
		}
	}
	if own.Files == nil {
		return nil, fmt.Errorf("%w: the artifact is for %.100s, not %s: add that architecture to deploy.architectures, or select machines by %s",
			ErrWrongArch, strings.Join(has, " and "), arch, TagArch)
	}
	var at int64
	for _, c := range m.Chunks {
		if at >= start && at+int64(c.Size) <= start+size {
			own.Chunks = append(own.Chunks, c)
		}
		at += int64(c.Size)
	}
	if err := own.Validate(); err != nil {
		return nil, fmt.Errorf("%w: names that start with %s are reserved: %w", ErrWrongArch, archDirPrefix, err)
	}
	return own, nil
}
