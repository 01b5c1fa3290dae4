// Package manifestcodec encodes a manifest's bytes for the network: compressed, or as a compressed patch against an
// earlier manifest, the base. It does no I/O.
//
// Numbers are big endian:
//
//	0  form: 0 whole, 1 patch
//	1  size of the manifest (4)
//	5  a zstd frame with the manifest, or for each 4 MiB of it: size of a patch (4), the patch (package delta)
//
// Manifests exceed the bounds of package delta, so each segment is patched against the 8 MiB of the base around its offset.
package manifestcodec

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/klauspost/compress/zstd"

	"github.com/starlingdeploy/starling/delta"
	"github.com/starlingdeploy/starling/pkg/starling"
)

const (
	formWhole = 0
	formPatch = 1

	sizeBytes    = 4
	headerBytes  = 1 + sizeBytes
	segmentBytes = 4 << 20
	windowBytes  = 8 << 20 // of the base, for one segment

	zstdWindowBytes = 256 << 10 // entries resemble their neighbours, so a larger window only takes memory
	// A patch below this fraction of the manifest is used without compressing the whole for comparison.
	smallPatchDivisor = 100
)

// Encode returns the shorter form of a manifest. base may be nil.
func Encode(manifest, base []byte) ([]byte, error) {
	z, err := zstd.NewWriter(nil, zstd.WithEncoderConcurrency(1), zstd.WithEncoderCRC(false), zstd.WithWindowSize(zstdWindowBytes),
		zstd.WithLowerEncoderMem(true), zstd.WithAllLitEntropyCompression(true))
	if err != nil {
		return nil, fmt.Errorf("encode manifest: %w", err)
	}
	compress := func(form byte, content []byte) []byte {
		return z.EncodeAll(content, binary.BigEndian.AppendUint32([]byte{form}, uint32(len(manifest))))
	}
	patches, ok := diff(manifest, base)
	if !ok {
		return compress(formWhole, manifest), nil
	}
	patch := compress(formPatch, patches)
	if len(patch) > len(manifest)/smallPatchDivisor {
		if whole := compress(formWhole, manifest); len(whole) <= len(patch) {
			return whole, nil
		}
	}
	return patch, nil
}

// diff returns the patches of all segments, or false if there is no base or they are longer than the manifest.
func diff(manifest, base []byte) (out []byte, ok bool) {
	if len(base) == 0 {
		return nil, false
	}
	var e delta.Encoder
	for at := 0; at < len(manifest); at += segmentBytes {
		patch, ok := e.Encode(nil, window(base, at), manifest[at:min(at+segmentBytes, len(manifest))], len(manifest)-len(out)-sizeBytes)
		if !ok {
			return nil, false
		}
		out = append(binary.BigEndian.AppendUint32(out, uint32(len(patch))), patch...)
	}
	return out, true
}

// window returns the part of the base for the segment at an offset.
func window(base []byte, at int) []byte {
	from := max(0, min(at-(windowBytes-segmentBytes)/2, len(base)-windowBytes))
	return base[from:min(from+windowBytes, len(base))]
}

// Decode returns the manifest with the digest want from untrusted data, given the base that Encode had. All errors
// wrap ErrCorrupt.
func Decode(data, base []byte, want starling.Digest) ([]byte, error) {
	manifest, err := decode(data, base)
	if err == nil && starling.DigestOf(manifest) != want {
		err = errors.New("the result does not match the digest")
	}
	if err != nil {
		return nil, fmt.Errorf("decode manifest: %w: %w", starling.ErrCorrupt, err)
	}
	return manifest, nil
}

func decode(data, base []byte) ([]byte, error) {
	if len(data) < headerBytes || data[0] > formPatch {
		return nil, errors.New("invalid header")
	}
	size := binary.BigEndian.Uint32(data[1:])
	if size > starling.MaxManifestBytes {
		return nil, fmt.Errorf("%d bytes exceed the limit of %d", size, starling.MaxManifestBytes)
	}
	z, err := zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxMemory(uint64(max(size, zstdWindowBytes))))
	if err != nil {
		return nil, err
	}
	defer z.Close()
	content, err := z.DecodeAll(data[headerBytes:], nil)
	if err != nil || data[0] == formWhole {
		return content, err
	}
	return apply(content, base, int(size))
}

func apply(patches, base []byte, size int) ([]byte, error) {
	out := make([]byte, size)
	for at := 0; at < size; at += segmentBytes {
		if len(patches) < sizeBytes || binary.BigEndian.Uint32(patches) > uint32(len(patches)-sizeBytes) {
			return nil, errors.New("the patch is truncated")
		}
		end := sizeBytes + binary.BigEndian.Uint32(patches)
		if _, err := delta.Apply(out[at:], window(base, at), patches[sizeBytes:end], min(segmentBytes, size-at)); err != nil {
			return nil, err
		}
		patches = patches[end:]
	}
	if len(patches) > 0 {
		return nil, errors.New("bytes follow the patch")
	}
	return out, nil
}
