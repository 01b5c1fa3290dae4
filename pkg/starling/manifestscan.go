package starling

import (
	"bytes"
	"encoding/json"
	"math"
	"unicode/utf8"
)

// scanManifest parses exactly the layout that Encode writes, several times faster than encoding/json and with the same
// result. It returns false for all other input, valid or not.
func scanManifest(b []byte) (Manifest, bool) {
	s := manifestScanner{rest: b}
	var m Manifest
	m.Version = int(s.expect(`{"version":`).number(math.MaxInt32))
	m.Chunker = string(s.expect(`,"chunker":`).text())
	if s.accept(`,"time":`) {
		m.Time = s.number(MaxManifestTime)
	}
	m.Files = scanList(s.expect(`,"files":`), `"path":`, MaxFiles, s.file)
	m.Chunks = scanList(s.expect(`,"chunks":`), `"digest":`, MaxChunks, s.chunk)
	if s.expect("}"); s.failed || len(s.rest) > 0 {
		return Manifest{}, false
	}
	return m, true
}

// manifestScanner consumes its input. After a failure its results are meaningless.
type manifestScanner struct {
	rest   []byte
	failed bool
}

// scanList reads an array of at most limit objects. item reads what follows the first key of each.
func scanList[T any](s *manifestScanner, firstKey string, limit int, item func() T) []T {
	if s.accept("null") || s.expect("[").failed {
		return nil
	}
	opening := "{" + firstKey
	out := make([]T, 0, min(limit, bytes.Count(s.rest, []byte(opening))))
	for !s.failed && !s.accept("]") {
		if len(out) > 0 {
			s.expect(",")
		}
		s.expect(opening)
		out = append(out, item())
		s.expect("}").require(len(out) <= limit)
	}
	return out
}

func (s *manifestScanner) file() File {
	f := File{Path: string(s.text()), Kind: KindFile}
	if !s.accept(`,"kind":"file"`) {
		f.Kind = FileKind(s.expect(`,"kind":`).text())
	}
	f.Mode = uint32(s.expect(`,"mode":`).number(math.MaxUint32))
	if s.accept(`,"size":`) {
		f.Size = s.number(MaxArtifactBytes)
	}
	if s.accept(`,"target":`) {
		f.Link = string(s.text())
	}
	return f
}

func (s *manifestScanner) chunk() (c Chunk) {
	s.require(c.Digest.UnmarshalText(s.text()) == nil)
	c.Size = int(s.expect(`,"size":`).number(MaxChunkBytes))
	return c
}

func (s *manifestScanner) require(ok bool) { s.failed = s.failed || !ok }

func (s *manifestScanner) accept(literal string) bool {
	if len(s.rest) < len(literal) || string(s.rest[:len(literal)]) != literal {
		return false
	}
	s.rest = s.rest[len(literal):]
	return true
}

func (s *manifestScanner) expect(literal string) *manifestScanner {
	s.require(s.accept(literal))
	return s
}

// number reads an integer from 0 to limit.
func (s *manifestScanner) number(limit int64) (n int64) {
	i := 0
	for ; i < len(s.rest) && '0' <= s.rest[i] && s.rest[i] <= '9' && n <= limit; i++ {
		n = n*10 + int64(s.rest[i]-'0')
	}
	s.require(n <= limit && (i == 1 || i > 1 && s.rest[0] != '0'))
	s.rest = s.rest[i:]
	return n
}

// text reads a string. It leaves those that are not plain ASCII to encoding/json.
func (s *manifestScanner) text() []byte {
	b, plain := s.rest, true
	s.expect(`"`)
	for i := 1; i < len(b); i++ {
		switch c := b[i]; {
		case c == '"':
			if s.rest = b[i+1:]; plain {
				return b[1:i]
			}
			var text string
			s.require(json.Unmarshal(b[:i+1], &text) == nil)
			return []byte(text)
		case c == '\\':
			plain = false
			i++
		case c < ' ' || c >= utf8.RuneSelf:
			plain = false
		}
	}
	s.failed = true
	return nil
}
