package rpc

import (
	"bytes"
	"compress/zlib"
	_ "embed"
	"errors"
	"fmt"
	"io"
	"sync"
)

// contentCoding names the HTTP content coding of feeds and reports: a zlib stream (RFC 1950) with a preset
// dictionary, followed by the uncompressed rest of the body, if any.
const contentCoding = "sz1"

// Only bodies within these sizes are compressed. The upper limit bounds the work of both sides.
const (
	minCompressedBytes = 200
	maxCompressedBytes = 64 << 10
)

// plainFrom starts the part of a FeedResponse that holds the gossip key. It is never compressed: the length of
// the result would show whether text in a goal resembles the key.
const plainFrom = `"key_epoch":`

// dictionary holds frequent text of feeds and reports, which are too short to compress well alone. It is part of the
// protocol: a changed dictionary needs a new contentCoding. New fields work without a change.
//
//go:embed dictionary.txt
var dictionary []byte

// compressors holds idle *zlib.Writer values, which take about 1 MB each.
var compressors sync.Pool

func compressible(size int64) bool {
	return size >= minCompressedBytes && size <= maxCompressedBytes
}

func compress(body []byte) (_ []byte, err error) {
	cut := bytes.LastIndex(body, []byte(plainFrom))
	if cut < 0 {
		cut = len(body)
	}
	var out bytes.Buffer
	z, ok := compressors.Get().(*zlib.Writer)
	if ok {
		z.Reset(&out)
	} else if z, err = zlib.NewWriterLevelDict(&out, zlib.DefaultCompression, dictionary); err != nil {
		return nil, err
	}
	defer compressors.Put(z)
	_, err = z.Write(body[:cut])
	err = errors.Join(err, z.Close())
	return append(out.Bytes(), body[cut:]...), err
}

func decompress(body []byte) ([]byte, error) {
	in := bytes.NewReader(body) // an io.ByteReader, so zlib does not read beyond its stream
	z, err := zlib.NewReaderDict(in, dictionary)
	if err != nil {
		return nil, err
	}
	out, err := io.ReadAll(io.LimitReader(io.MultiReader(z, in), maxCompressedBytes+1))
	if len(out) > maxCompressedBytes {
		return nil, fmt.Errorf("longer than %d bytes when decompressed", maxCompressedBytes)
	}
	return out, err
}
