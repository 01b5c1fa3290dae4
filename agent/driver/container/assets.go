package container

import (
	"io"
	"io/fs"
	"os"
	"path/filepath"

	securejoin "github.com/cyphar/filepath-securejoin"

	"github.com/starlingdeploy/starling/agent/assets"
)

// Files is the assets.Source of the image. A relative folder is below its working directory.
func (c *Container) Files(dir string) (files []assets.File, err error) {
	layers, err := stackOf(c.order.Store, c.order.Layers)
	if err != nil {
		return nil, err
	}
	if !filepath.IsAbs(dir) {
		workDir, err := securejoin.SecureJoinVFS("/", c.order.WorkDir, layers)
		if err != nil {
			return nil, err
		}
		dir = filepath.Join(workDir, dir)
	}
	err = layers.merging(dir).walk(dir, func(layer, name string, info fs.FileInfo) (err error) {
		f := assets.File{Size: info.Size(), Origin: layer + name}
		f.Name, _ = filepath.Rel(dir, name) // name is below dir
		f.Open = func() (io.ReadCloser, error) { return openInLayer(c.order.Store, layer, name) }
		if info.Mode()&fs.ModeSymlink != 0 {
			f.Link, err = os.Readlink(layer + name)
		}
		if f.Link != "" || info.Mode().IsRegular() { // not a whiteout
			files = append(files, f)
		}
		return err
	})
	return files, err
}
