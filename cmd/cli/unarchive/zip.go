package unarchive

import (
	"archive/zip"
	"bytes"
	"io"
	"io/fs"
	"math"
	"os"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/encoding/charmap"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// Values of the zip format.
const (
	creatorUnix   = 3
	creatorMacOS  = 19
	flagEncrypted = 1
	flagUTF8      = 1 << 11
)

// zipFile relies on package zip to check each entry against its declared size and checksum.
type zipFile struct{ files []*zip.File }

func openZip(f *os.File, head []byte) (format, error) {
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	switch r, err := zip.NewReader(f, info.Size()); {
	case err == nil:
		return zipFile{r.File}, nil
	case bytes.HasPrefix(head, []byte("PK\x03\x04")):
		return nil, damaged(err)
	}
	return nil, unknownFormat()
}

func (z zipFile) list(visit func(entry) error) error {
	return z.read(func(e entry, _ io.Reader) error { return visit(e) })
}

func (z zipFile) read(visit func(entry, io.Reader) error) error {
	for _, f := range z.files {
		if err := visitZipEntry(f, visit); err != nil {
			return err
		}
	}
	return nil
}

func visitZipEntry(f *zip.File, visit func(entry, io.Reader) error) error {
	if f.Flags&flagEncrypted != 0 || f.Method != zip.Store && f.Method != zip.Deflate {
		return refuse("extract it and push the folder", "%.200q is encrypted, or compressed with a method other than deflate", f.Name)
	}
	content, err := f.Open()
	if err != nil {
		return damaged(err)
	}
	defer content.Close()
	e := zipEntry(f)
	if e.mode.Type() == fs.ModeSymlink {
		target, err := io.ReadAll(io.LimitReader(content, starling.MaxPathBytes))
		if err != nil {
			return damaged(err)
		}
		e.link, e.size = decodeName(string(target), f.Flags), 0
	}
	return visit(e, content)
}

func zipEntry(f *zip.File) entry {
	e := entry{name: decodeName(f.Name, f.Flags), mode: f.Mode(), size: int64(min(f.UncompressedSize64, math.MaxInt64)), modified: f.Modified.Unix()}
	creator := f.CreatorVersion >> 8
	fromUnix := creator == creatorUnix || creator == creatorMacOS
	if !fromUnix {
		e.name = strings.ReplaceAll(e.name, `\`, "/") // as Windows PowerShell writes them
	}
	switch hasMode := fromUnix && f.ExternalAttrs>>16 != 0; {
	case hasMode:
	case e.mode.IsDir() || strings.HasSuffix(e.name, "/"):
		e.mode = defaultDirMode
	default:
		e.mode = defaultFileMode
	}
	return e
}

// decodeName converts from CP437 (APPNOTE, appendix D). It keeps valid UTF-8, which macOS and Info-ZIP write without the flag.
func decodeName(name string, flags uint16) string {
	if flags&flagUTF8 != 0 || utf8.ValidString(name) {
		return name
	}
	decoded, err := charmap.CodePage437.NewDecoder().String(name)
	if _, invalid := cleanName(decoded); err != nil || invalid != nil {
		return name // decoding can make it too long, which must not fail a push that excludes it
	}
	return decoded
}
