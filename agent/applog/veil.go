package applog

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// Masker masks an app's secrets in what its processes print: all values that are in this machine's memory, those of the release
// before among them.
type Masker struct {
	Dir   string   // of the app's secrets
	seen  []string // folders of the vault that values are of
	Lines []string // of the values
	Mask  *strings.Replacer
}

// Look takes in the secrets of a release that has come meanwhile: they are in memory before it runs.
func (v *Masker) Look() {
	entries, err := os.ReadDir(v.Dir)
	if err != nil {
		return // there are none, and what there was may still be printed
	}
	var folders []string
	for _, e := range entries {
		folders = append(folders, e.Name())
	}
	if slices.Equal(folders, v.seen) {
		return
	}
	v.seen = folders
	var values [][]byte
	for _, line := range v.Lines {
		values = append(values, []byte(line))
	}
	for _, folder := range folders {
		dir := filepath.Join(v.Dir, folder, "all")
		files, err := os.ReadDir(dir)
		if err != nil {
			continue // it is just being made, or removed
		}
		for _, f := range files {
			if b, err := os.ReadFile(filepath.Join(dir, f.Name())); err == nil {
				values = append(values, b)
			}
		}
	}
	v.Lines, v.Mask = starling.SecretLines(values...), starling.MaskSecrets(values...)
}

// Hide masks what b has of secrets.
func (v *Masker) Hide(b []byte) []byte {
	if len(v.Lines) == 0 {
		return b
	}
	return []byte(v.Mask.Replace(string(b)))
}

// Whole returns how much of b comes before what may be the beginning of a secret that goes on after it.
// It never cuts through a complete secret, whose end may look like the beginning of another.
func (v *Masker) Whole(b []byte) int {
	at := v.partial(b)
	if at == len(b) {
		return at
	}
	from := bytes.LastIndexByte(b[:at], '\n') + 1
	line := string(b[from:])
	present := slices.DeleteFunc(slices.Clone(v.Lines), func(s string) bool { return !strings.Contains(line, s) })
	for i := from; i < at && len(present) > 0; {
		match := slices.IndexFunc(present, func(s string) bool { return strings.HasPrefix(line[i-from:], s) })
		if match < 0 {
			i++
		} else if i += len(present[match]); i > at {
			at = i + v.partial(b[i:])
		}
	}
	return at
}

// partial returns the start of the longest ending of b that is a proper prefix of a secret, or len(b).
func (v *Masker) partial(b []byte) int {
	at := len(b)
	for _, value := range v.Lines {
		from := max(0, len(b)-len(value)+1)
		for i := from; i < at; i++ {
			next := bytes.IndexByte(b[i:at], value[0])
			if next < 0 {
				break
			}
			if i += next; strings.HasPrefix(value, string(b[i:])) {
				at = i
			}
		}
	}
	return at
}
