// Package web is the page that servers show under /ui: its sources, and what the build made of them.
//
// In src, store.ts holds what is known, live.ts keeps it fresh by the one stream of events, which
// goes on where it was broken off, and pages/ and parts/ show it. To work on it beside a running
// server:
//
//	STARLING_ADDR=http://127.0.0.1:7470 npx vite
package web

import (
	"embed"
	"io/fs"
)

// dist is what `make web` made. It is committed, since `go install` runs no npm.
//
//go:embed all:dist
var dist embed.FS

// Page returns the built page's files, index.html at the root; nil if this program was
// built without it.
func Page() fs.FS {
	page, err := fs.Sub(dist, "dist")
	if err != nil {
		return nil
	}
	if _, err := fs.Stat(page, "index.html"); err != nil {
		return nil
	}
	return page
}
