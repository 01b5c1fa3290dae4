package selftest

import (
	"errors"
	"os"
)

// tryWrite writes one block to a temporary file. It does not sync, so that an idle disk stays idle.
func tryWrite(dir string) error {
	if err := checkSpace(dir); err != nil {
		return err
	}
	block := make([]byte, 4096)
	if f, ok := createUnnamed(dir); ok {
		_, err := f.Write(block)
		return errors.Join(err, f.Close())
	}
	f, err := os.CreateTemp(dir, ".selftest-")
	if err != nil {
		return err
	}
	_, err = f.Write(block)
	return errors.Join(err, f.Close(), os.Remove(f.Name()))
}
