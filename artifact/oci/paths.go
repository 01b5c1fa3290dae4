package oci

import (
	"archive/tar"
	"errors"
	"io"
	"os"
)

// LongestPath returns the length of the longest path in layer i. It reads only the headers, and does not verify the layer.
func (img *Image) LongestPath(i int) (longest int, err error) {
	f, err := os.Open(img.layerPath(i))
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	r := tar.NewReader(f)
	for range MaxFiles {
		h, err := r.Next()
		if errors.Is(err, io.EOF) {
			break
		} else if err != nil {
			return 0, err
		}
		longest = max(longest, len(h.Name))
	}
	return longest, nil
}
