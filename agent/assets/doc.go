// Package assets keeps the public files of an app's releases on a machine, and serves them for its proxy. DESIGN.md has the reasons.
//
// The agent writes a directory with a [Store], and the proxy reads it with a [Reader]:
//
//	indexes/ARTIFACT   the public files of one release
//	content/DIGEST     the bytes of a file, once for all releases
//	catalog.json       the URL paths that the proxy answers for, with their content
//
// The files:
//
//   - selection.go: which files of a release are public. catalog.go: which releases' files are served. Both are pure.
//   - store.go: the directory. manifest.go: the files of a release that is no image.
//   - reader.go: finding a file, and the response.
package assets
