package testapp

import "fmt"

const (
	// AssetDir is the public folder of each release.
	AssetDir = "assets"
	// AssetPrefix is the URL path of AssetDir.
	AssetPrefix = "/" + AssetDir

	page = `<!DOCTYPE html><html><head><link rel="stylesheet" href="%s"><script src="%s"></script></head></html>`
)

// Assets are the URL paths of a release's assets. No two releases share one, as with a bundler's hashed names.
type Assets struct {
	Style, Script string // which the page at / names
	Chunk         string // which an open tab loads later
}

// AssetsOf returns the assets that the page of a version needs.
func AssetsOf(version int) Assets {
	path := func(name, extension string) string {
		return fmt.Sprintf("%s/%s-v%d.%s", AssetPrefix, name, version, extension)
	}
	return Assets{Style: path("index", "css"), Script: path("index", "js"), Chunk: path("chunk", "js")}
}

// AssetContent returns the content of the asset at a URL path.
func AssetContent(path string) string { return "/* " + path + " */\n" }

// Files returns the URL paths of the assets that the release contains. It serves no others.
func (r Release) Files() []string {
	if r.Defect == LacksAssets {
		return nil
	}
	a := AssetsOf(r.Version)
	return []string{a.Style, a.Script, a.Chunk}
}
