package webfiles

import (
	"path"
	"slices"
	"strings"
	"unicode"
)

func extensionOf(name string) string { return strings.ToLower(strings.TrimPrefix(path.Ext(name), ".")) }

// MayBeAsset reports whether a name has an extension, and not that of a page.
func MayBeAsset(name string) bool {
	return !slices.Contains([]string{"", "html", "htm", "xhtml"}, extensionOf(name))
}

// IsCode reports whether a name is that of a script, a style sheet or a WebAssembly module.
func IsCode(name string) bool {
	return slices.Contains([]string{"js", "mjs", "cjs", "css", "wasm"}, extensionOf(name))
}

// IsDisplayed reports whether a name is that of code, a font or an image.
func IsDisplayed(name string) bool {
	kind, _, _ := strings.Cut(MediaType(name), "/")
	return IsCode(name) || kind == "font" || kind == "image"
}

// MayHaveHash reports whether a bundler may have derived a URL path from the file's content, so that it differs between releases.
func MayHaveHash(name string) bool {
	return strings.ContainsFunc(name, func(r rune) bool { return unicode.IsDigit(r) || unicode.IsUpper(r) })
}
