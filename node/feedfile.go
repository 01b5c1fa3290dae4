package node

import (
	"errors"
	"os"

	"github.com/google/renameio/v2"
)

const feedFile = "feed.json" // in data_dir: the latest signed feed that the machine has received

// savedFeed implements cell.FeedFile.
type savedFeed struct {
	path   string
	writes *pendingWrites
}

func (f savedFeed) Replace(text []byte) error {
	return f.writes.write(feedFile, func() error { return renameio.WriteFile(f.path, text, 0o600) })
}

func (f savedFeed) Append(text []byte) error {
	file, err := os.OpenFile(f.path, os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		return err
	}
	_, err = file.Write(text)
	return errors.Join(err, file.Sync(), file.Close())
}
