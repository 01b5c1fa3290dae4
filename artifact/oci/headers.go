package oci

import (
	"archive/tar"
	"context"
	"errors"
	"io"
	"os"
)

// LongestPath returns the length of the longest path in layer i. It reads only the headers, and does not verify the layer.
func (img *Image) LongestPath(i int) (longest int, err error) {
	err = img.eachHeader(i, func(h *tar.Header) error {
		longest = max(longest, len(h.Name))
		return nil
	})
	return longest, err
}

func (img *Image) eachHeader(i int, visit func(*tar.Header) error) error {
	if img.split != nil {
		return join(context.Background(), img.splitDir(i), &img.split[i], trustAll, func(j *joiner) error { return visitHeaders(j, visit) })
	}
	f, err := os.Open(img.layerPath(i))
	if err != nil {
		return err
	}
	return errors.Join(visitHeaders(f, visit), f.Close())
}

func visitHeaders(layer io.ReadSeeker, visit func(*tar.Header) error) error {
	r := tar.NewReader(layer)
	for range MaxFiles {
		h, err := r.Next()
		if errors.Is(err, io.EOF) {
			break
		} else if err != nil {
			return err
		}
		if err := visit(h); err != nil {
			return err
		}
	}
	return nil
}
