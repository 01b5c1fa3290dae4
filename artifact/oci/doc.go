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
// [Source.ImportSplit] stores the layers as files instead, for the reasons in artifact/DESIGN.md:
//
//	image.manifest.json   as above
//	image.source.json     the image's configuration, byte for byte
//	image.config.json     what Starling uses of that, and the digests of the skeletons and packs (splitimage.go)
//	layers/000/skeleton   the tar file, with the SHA-256 of each regular file in place of its content (skeleton.go)
//	layers/000/<ID>, …    packs: the content of consecutive files (split.go)
//
// A joiner (join.go) gives the same tar file back.
//
// A layer is unpacked by an extractor (extract_linux.go), or by go-archive if it has unusual entries. With a [FileStore],
// the extractor writes only content that no other layer has.
package oci
