package assets

import (
	"cmp"
	"io"
	"path"
	"slices"
	"strings"

	"github.com/starlingdeploy/starling/internal/webfiles"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// Bounds of one release's public files.
const (
	maxFiles = 50_000
	maxBytes = 512 << 20
	maxLinks = 8 // in a row
)

// File is a regular file or a symbolic link below a folder of a release.
type File struct {
	Name string // relative to the folder
	Link string // empty for a regular file
	Size int64
	// Origin is equal only for files with equal content, so that a file need not be read again for each release.
	Origin string
	Open   func() (io.ReadCloser, error)
}

// Source lists the files below a folder of a release. It follows no link, and a missing folder has no files.
type Source func(dir string) ([]File, error)

// chosen is a public file.
type chosen struct {
	File
	url    string
	folder starling.AssetFolder
}

// policy decides which URL paths a spec allows to be public.
type policy struct {
	spec   *starling.DeploySpec
	hidden []string // extensions
}

func policyOf(spec *starling.DeploySpec) policy {
	p := policy{spec: spec, hidden: append(webfiles.PrivateExtensions(), "map")} // many apps refuse their source maps, and no page needs one
	if web := spec.WebPart(); web != nil {
		p.hidden = append(p.hidden, hiddenBy(web.Run)...)
	}
	return p
}

// hiddenBy returns the extensions that a command passes to `starling serve --hide`, even through a shell.
func hiddenBy(command []string) (extensions []string) {
	words := strings.FieldsFunc(strings.Join(command, " "), func(r rune) bool { return strings.ContainsRune(" \t\n='\";", r) })
	for i := 1; i < len(words); i++ {
		if words[i-1] == "--hide" {
			extensions = append(extensions, webfiles.Extensions(strings.Split(words[i], ","))...)
		}
	}
	return extensions
}

func (p policy) allows(url string) bool {
	return webfiles.IsPublic(url, p.hidden) && !p.spec.WithdrawsAsset(url)
}

// mayBeAsset reports whether a URL path can name a file of the folder with that prefix. Pages never do, so a removed page
// is gone at once. A whole site also has downloads, so only what pages need for their display counts there.
func mayBeAsset(prefix, url string) bool {
	if prefix == "/" {
		return webfiles.IsDisplayed(url)
	}
	return strings.HasPrefix(url, prefix+"/") && webfiles.MayBeAsset(url)
}

// choose returns the public files of a folder. A link counts only if it leads to one of them.
func (p policy) choose(folder starling.AssetFolder, files []File) (public []chosen) {
	byName := make(map[string]File, len(files))
	for _, f := range files {
		if url := path.Join(folder.Prefix, f.Name); mayBeAsset(folder.Prefix, url) && p.allows(url) {
			byName[f.Name] = f
		}
	}
	for _, f := range files {
		target, ok := byName[f.Name]
		for range maxLinks {
			if ok && target.Link != "" && !path.IsAbs(target.Link) {
				target, ok = byName[path.Join(path.Dir(target.Name), target.Link)]
			}
		}
		if ok && target.Link == "" {
			public = append(public, chosen{target, path.Join(folder.Prefix, f.Name), folder})
		}
	}
	return public
}

// withinBounds returns the files that fit, in their order. Scripts and style sheets have priority, and then small files.
func withinBounds(files []chosen) []chosen {
	var code, rest []chosen
	for _, f := range slices.SortedStableFunc(slices.Values(files), func(a, b chosen) int { return cmp.Compare(a.Size, b.Size) }) {
		if webfiles.IsCode(f.url) {
			code = append(code, f)
		} else {
			rest = append(rest, f)
		}
	}
	fits, bytes := map[string]bool{}, int64(0)
	for _, f := range append(code, rest...) {
		if len(fits) < maxFiles && bytes+f.Size <= maxBytes {
			fits[f.url], bytes = true, bytes+f.Size
		}
	}
	return slices.DeleteFunc(slices.Clone(files), func(f chosen) bool { return !fits[f.url] })
}
