package agent

import (
	"bytes"
	"encoding/json"
	"errors"
	"io/fs"
	"log/slog"
	"os"
)

// Ports and users depend on the order in which apps arrived, so they cannot be derived again without changing them.
// Their files therefore have a copy, which replaces a damaged original.
const copySuffix = ".copy"

// writeWithCopy writes the copy first, so that it never lacks an entry that is in use.
func writeWithCopy(path string, text []byte) error {
	if err := writeDurably(path+copySuffix, text); err != nil {
		return err
	}
	return writeDurably(path, text)
}

// readWithCopy reads a JSON object from a file, or from its copy if the file is damaged, and updates the other of the two.
// A file that was deleted is not restored.
func readWithCopy[T any](path string, log *slog.Logger) (map[string]T, error) {
	other := path + copySuffix
	entries, text, err := readObject[T](path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	if err != nil {
		var copyErr error
		if entries, text, copyErr = readObject[T](other); copyErr != nil {
			log.Error("cannot read the copy of a damaged file", "file", other, "error", copyErr)
			return nil, err
		}
		log.Warn("restoring a damaged file from its copy", "file", path, "error", err)
		other = path
	}
	if have, err := os.ReadFile(other); err != nil || !bytes.Equal(have, text) {
		if err := writeDurably(other, text); err != nil { // apps must start on a full disk too
			log.Warn("cannot update a state file", "file", other, "error", err)
		}
	}
	return entries, nil
}

func readObject[T any](path string) (entries map[string]T, text []byte, err error) {
	if text, err = os.ReadFile(path); err != nil {
		return nil, nil, err
	}
	if err = json.Unmarshal(text, &entries); err == nil && entries == nil {
		err = errors.New("not a JSON object")
	}
	return entries, text, err
}
