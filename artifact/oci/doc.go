// Package oci stores container images as artifacts, and unpacks them.
//
// An image becomes this tree:
//
//	image.manifest.json   the image's manifest, byte for byte
//	image.config.json     its configuration, byte for byte
//	layers/000.tar, …     its layers, uncompressed, the lowest first
//
// The names stay the same from one version to the next, and the layers are not compressed, so that chunks and
// patches carry only the files that changed. The SHA-256 of a layer is its diffID in the configuration.
//
// A layer is unpacked by an extractor (extract_linux.go), or by go-archive if it has unusual entries. With a [FileStore],
// the extractor writes only content that no other layer has.
package oci
