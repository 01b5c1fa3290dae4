package assets

import (
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// machine is a store with the reader of its proxy.
type machine struct {
	*Store
	t      *testing.T
	reader *Reader
	offer  Offer
	read   int // chunks
}

func newMachine(t *testing.T) *machine {
	m := &machine{Store: &Store{Dir: filepath.Join(t.TempDir(), "assets")}, t: t}
	var err error
	if m.reader, err = OpenReader(m.Dir); err != nil {
		t.Fatal(err)
	}
	return m
}

func spec(assets map[string]string, run ...string) *starling.DeploySpec {
	return &starling.DeploySpec{Assets: assets, Run: run}
}

var inDist = map[string]string{"/assets": "dist"}

// release cuts files into chunks of some bytes. Content such as "-> b" makes a link.
func (m *machine) release(files map[string]string, chunkBytes int) Source {
	manifest, chunks := new(starling.Manifest), map[starling.Digest][]byte{}
	var all []byte
	for _, name := range slices.Sorted(maps.Keys(files)) {
		if target, isLink := strings.CutPrefix(files[name], "-> "); isLink {
			manifest.Files = append(manifest.Files, starling.File{Path: name, Kind: starling.KindSymlink, Link: target})
			continue
		}
		manifest.Files, all = append(manifest.Files, starling.File{Path: name, Kind: starling.KindFile, Size: int64(len(files[name]))}), append(all, files[name]...)
	}
	for chunk := range slices.Chunk(all, chunkBytes) {
		manifest.Chunks, chunks[starling.DigestOf(chunk)] = append(manifest.Chunks, starling.Chunk{Digest: starling.DigestOf(chunk), Size: len(chunk)}), chunk
	}
	return FromManifest(manifest, func(i int, buf []byte) ([]byte, error) {
		m.read++
		return append(buf[:0], chunks[manifest.Chunks[i].Digest]...), nil
	})
}

// stage makes a release the next one.
func (m *machine) stage(n byte, s *starling.DeploySpec, files map[string]string) (warnings []string) {
	m.t.Helper()
	d := starling.Digest{n}
	m.offer.Kept, m.offer.Next, m.offer.Goal = append([]starling.Digest{d}, slices.DeleteFunc(slices.Clone(m.offer.Kept), func(k starling.Digest) bool { return k == d })...), d, s
	m.Set(new(m.offer))
	warnings, err := m.Add(m.t.Context(), d, s, m.release(files, 7))
	if err != nil {
		m.t.Fatal(err)
	}
	return warnings
}

func (m *machine) deploy(n byte, s *starling.DeploySpec, files map[string]string) {
	m.t.Helper()
	m.stage(n, s, files)
	m.change(func(o *Offer) { o.Shown, o.Running = []starling.Digest{{n}}, s })
}

func (m *machine) change(edit func(*Offer)) {
	m.t.Helper()
	if edit(&m.offer); m.Set(new(m.offer)) {
		if err := m.Sync(); err != nil {
			m.t.Fatal(err)
		}
	}
}

func (m *machine) ask(method, url string, headers ...string) *httptest.ResponseRecorder {
	w, r := httptest.NewRecorder(), httptest.NewRequest(method, "/", nil)
	for pair := range slices.Chunk(headers, 2) {
		r.Header.Set(pair[0], pair[1])
	}
	if asset, _ := m.reader.Find(url); asset != nil {
		asset.ServeHTTP(w, r)
	} else {
		w.Code = http.StatusNotFound
	}
	return w
}

// serves checks everything that the proxy answers for.
func (m *machine) serves(when string, want map[string]string) {
	m.t.Helper()
	got := map[string]string{}
	for url := range m.reader.current().Files {
		got[url] = m.ask("GET", url).Body.String()
	}
	if !maps.Equal(got, want) {
		m.t.Errorf("%s: got %v, want %v", when, got, want)
	}
}

func (m *machine) stored() int {
	files, _ := os.ReadDir(filepath.Join(m.Dir, contentDir))
	return len(files)
}

func TestFilesArePublicFromStagingUntilTheirReleaseIsRemoved(t *testing.T) {
	m, s := newMachine(t), spec(inDist)
	m.deploy(1, s, map[string]string{"dist/a1.js": "one", "dist/logo.png": "old", "dist/lib.js": "same"})
	m.stage(2, s, map[string]string{"dist/a2.js": "two", "dist/logo.png": "new", "dist/lib.js": "same"})
	both := map[string]string{"/assets/a1.js": "one", "/assets/a2.js": "two", "/assets/logo.png": "new", "/assets/lib.js": "same"}
	if m.serves("before the switch", both); m.stored() != 5 {
		t.Errorf("%d files are stored", m.stored())
	}
	m.change(func(o *Offer) { o.Shown = []starling.Digest{{2}} })
	m.stage(3, s, map[string]string{"dist/a3.js": "cancelled"})
	m.change(func(o *Offer) { o.Next = starling.Digest{2} })
	m.serves("after a deployment that ended before its first wave", both)
	m.change(func(o *Offer) { o.Kept = []starling.Digest{{2}} })
	if m.serves("after the removal", map[string]string{"/assets/a2.js": "two", "/assets/logo.png": "new", "/assets/lib.js": "same"}); m.stored() != 3 {
		t.Errorf("%d files are stored", m.stored())
	}
	m.change(func(o *Offer) { o.Goal, o.Running = spec(nil), spec(nil) })
	if m.serves("without the setting", nil); m.stored() != 0 {
		t.Errorf("%d files are stored", m.stored())
	}
}

func TestNothingElseBecomesPublic(t *testing.T) {
	m := newMachine(t)
	m.deploy(1, spec(inDist, "sh", "-c", "exec $STARLING_BIN serve . --hide=*.CSV,xls"), map[string]string{
		"dist/a.js": "a", "dist/deep/b.pdf": "b", "dist/alias.js": "-> deep/../a.js", "dist/empty.css": "",
		"server.js": "private", "dist2/c.js": "private", "dist/.env": "private", "dist/.git/x.js": "private", "dist/app.db": "private",
		"dist/a.js.map": "private", "dist/a.js.map.gz": "private", "dist/starling.hcl": "private", "dist/users.csv": "private", "dist/dump.sql.gz": "private", "dist/page.html": "private", "dist/README": "private",
		"dist/out.js": "-> ../server.js", "dist/abs.js": "-> /a.js", "dist/env.js": "-> .env", "dist/db.js": "-> app.db", "dist/loop.js": "-> loop.js", "dist/up": "-> ..",
	})
	m.serves("a folder", map[string]string{"/assets/a.js": "a", "/assets/deep/b.pdf": "b", "/assets/alias.js": "a", "/assets/empty.css": ""})
	for _, url := range []string{"/assets/../server.js", "/assets/up/server.js", "/assets/./a.js", "/catalog.json", "/assets/a.js\x00"} {
		if asset, _ := m.reader.Find(url); asset != nil {
			t.Errorf("%q is found", url)
		}
	}

	m = newMachine(t)
	m.deploy(1, spec(map[string]string{"/": "."}), map[string]string{"a.js": "a", "img/b.webp": "b", "f.woff2": "f", "index.html": "", "prices.pdf": "", "users.json": ""})
	m.serves("a whole site", map[string]string{"/a.js": "a", "/img/b.webp": "b", "/f.woff2": "f"})
}

func TestLaterSettingsWithdrawFilesOfEarlierReleases(t *testing.T) {
	first := map[string]string{"dist/a1.js": "a", "dist/leak.js": "secret", "dist/users.csv": "secret", "src/server.js": "secret"}
	m, s := newMachine(t), spec(map[string]string{"/assets": "dist", "/src": "src"})
	m.deploy(1, s, first)
	m.deploy(2, s, nil)
	fixed := spec(inDist, "starling", "serve", "--hide", "csv")
	fixed.WithdrawAssets = []string{"/assets/leak*"}
	m.deploy(3, fixed, nil)
	m.serves("after the fix", map[string]string{"/assets/a1.js": "a"})
	m.deploy(2, s, nil)
	m.serves("after a rollback to a release without the files", map[string]string{"/assets/a1.js": "a"})
	m.deploy(1, spec(inDist), first)
	m.serves("after a rollback to their own release", map[string]string{"/assets/a1.js": "a", "/assets/leak.js": "secret", "/assets/users.csv": "secret"})
}

func TestAMissingFolderIsNamed(t *testing.T) {
	if got := newMachine(t).stage(1, spec(inDist), map[string]string{"build/a.js": "a"}); len(got) != 1 || !strings.Contains(got[0], "no files in dist") {
		t.Errorf("warnings: %q", got)
	}
}

func TestFilesAreCutFromChunksOfAnySize(t *testing.T) {
	for seed := range uint64(200) {
		rng, files, m := rand.New(rand.NewPCG(seed, 0)), map[string]string{}, new(machine)
		for i := range rng.IntN(8) {
			files[fmt.Sprint(i, ".js")] = strings.Repeat(fmt.Sprint(rng.IntN(2)), rng.IntN(12))
		}
		listed, err := m.release(files, 1+rng.IntN(9))(".")
		if err != nil || len(listed) != len(files) {
			t.Fatalf("seed %d: %v, %v", seed, listed, err)
		}
		byOrigin := map[string]string{}
		for _, f := range listed {
			r, _ := f.Open()
			got, err := io.ReadAll(r)
			if other, seen := byOrigin[f.Origin]; err != nil || string(got) != files[f.Name] || seen && other != files[f.Name] {
				t.Fatalf("seed %d: %s is %q, want %q; its origin had %q: %v", seed, f.Name, got, files[f.Name], other, err)
			}
			byOrigin[f.Origin] = files[f.Name]
		}
	}
}

func TestUnchangedFilesAreNotReadAgain(t *testing.T) {
	m, s, video := newMachine(t), spec(inDist), strings.Repeat("frame", 1000)
	m.deploy(1, s, map[string]string{"dist/a.mp4": video, "dist/b.txt": "between the two", "dist/c.js": "one"})
	m.read = 0
	m.deploy(2, s, map[string]string{"dist/a.mp4": video, "dist/b.txt": "between the two", "dist/c.js": "two"})
	if m.read > 5 || m.ask("GET", "/assets/c.js").Body.String() != "two" {
		t.Errorf("%d chunks were read", m.read)
	}
}

func TestAFailedCopyLeavesNothing(t *testing.T) {
	m, s, broken := newMachine(t), spec(inDist), errors.New("broken")
	m.deploy(1, s, map[string]string{"dist/a.js": "a"})
	_, err := m.Add(t.Context(), starling.Digest{2}, s, func(dir string) ([]File, error) {
		files, _ := m.release(map[string]string{"dist/b.js": "b"}, 9)(dir)
		return append(files, File{Name: "c.js", Open: func() (io.ReadCloser, error) { return nil, broken }}), nil
	})
	if m.serves("afterwards", map[string]string{"/assets/a.js": "a"}); !errors.Is(err, broken) || m.stored() != 1 || m.Has(starling.Digest{2}) || !m.Has(starling.Digest{1}) {
		t.Errorf("%d files are stored: %v", m.stored(), err)
	}
}

func TestCodeAndSmallFilesFitFirst(t *testing.T) {
	files := []chosen{{url: "/video.mp4", Size: maxBytes / 2}, {url: "/app.js", Size: maxBytes/2 + 1}}
	for i := range maxFiles {
		files = append(files, chosen{url: fmt.Sprint("/", i, ".png"), Size: 1})
	}
	if got := withinBounds(files); len(got) != maxFiles || got[0].url != "/app.js" {
		t.Errorf("%d files fit, and the first is %s", len(got), got[0].url)
	}
}

func TestResponses(t *testing.T) {
	m, script := newMachine(t), strings.Repeat("console.log(1)\n", 200)
	m.deploy(1, spec(inDist), map[string]string{"dist/a.js": script, "dist/b.woff2": script, "dist/c.unheard-of": "<html>"})
	plain, packed := m.ask("GET", "/assets/a.js"), m.ask("GET", "/assets/a.js", "Accept-Encoding", "br, gzip")
	unpacked, err := gzip.NewReader(bytes.NewReader(packed.Body.Bytes()))
	if err != nil {
		t.Fatal(err)
	}
	if text, _ := io.ReadAll(unpacked); string(text) != script || plain.Body.String() != script {
		t.Errorf("the content differs: %q", text)
	}
	tag := plain.Header().Get("ETag")
	for want, w := range map[string]*httptest.ResponseRecorder{
		"200 text/javascript; charset=utf-8  3000 Accept-Encoding": plain,
		"200 text/javascript; charset=utf-8 gzip  Accept-Encoding": packed,
		"200 text/javascript; charset=utf-8  3000 ":                m.ask("HEAD", "/assets/a.js"),
		"206 text/javascript; charset=utf-8  2000 ":                m.ask("GET", "/assets/a.js", "Range", "bytes=1000-", "Accept-Encoding", "gzip"),
		"304    Accept-Encoding":                                   m.ask("GET", "/assets/a.js", "If-None-Match", tag, "Accept-Encoding", "gzip"),
		"200 font/woff2  3000 ":                                    m.ask("GET", "/assets/b.woff2", "Accept-Encoding", "gzip", "If-Modified-Since", "Fri, 01 Jan 2100 00:00:00 GMT"),
		"200 application/octet-stream  6 ":                         m.ask("GET", "/assets/c.unheard-of"),
	} {
		h := w.Header()
		got := fmt.Sprintf("%d %s %s %s %s", w.Code, h.Get("Content-Type"), h.Get("Content-Encoding"), h.Get("Content-Length"), h.Get("Vary"))
		if got != want || h.Get("Cache-Control") != "no-cache" {
			t.Errorf("got %q, want %q: %v", got, want, h)
		}
	}
}

func TestEachChangeOfTheOfferTakesEffect(t *testing.T) {
	m, s, one := newMachine(t), spec(inDist), []starling.Digest{{1}}
	files := map[string]string{"dist/a.js": "a", "dist/b.js": "b"}
	m.stage(1, s, files)
	m.change(func(o *Offer) { o.Next = starling.Digest{} })
	m.serves("before its approval", nil)
	m.change(func(o *Offer) { o.Shown = one })
	m.serves("in its first wave", map[string]string{"/assets/a.js": "a", "/assets/b.js": "b"})
	m.change(func(o *Offer) {
		o.Shown, o.Goal = nil, &starling.DeploySpec{Assets: inDist, WithdrawAssets: []string{"/assets/b.js"}}
	})
	m.serves("after a withdrawal", map[string]string{"/assets/a.js": "a"})
	m.stage(1, s, files)
	m.change(func(o *Offer) { o.Next, o.Running = starling.Digest{}, s })
	m.change(func(o *Offer) { o.Goal = spec(nil) })
	m.serves("while a release with the setting runs", map[string]string{"/assets/a.js": "a", "/assets/b.js": "b"})
	m.change(func(o *Offer) { o.Running = spec(nil) })
	if left, _ := os.ReadDir(filepath.Join(m.Dir, indexesDir)); len(left)+m.stored() > 0 || m.Set(&Offer{Kept: one}) {
		t.Errorf("an app without assets has %v, or needs a Sync", left)
	}
}

func TestOnlyNewSettingsListAReleaseAgain(t *testing.T) {
	m, s := newMachine(t), spec(inDist, "starling", "serve", "txt", "--hide", "csv")
	if got := m.stage(1, s, map[string]string{"dist/a.txt": "a", "dist/b.txt": "b"}); len(got) > 0 || m.read != 1 {
		t.Errorf("%d chunks were read; warnings: %q", m.read, got)
	}
	m.stage(1, s, nil)
	m.serves("with the same settings", map[string]string{"/assets/a.txt": "a", "/assets/b.txt": "b"})
}

func TestAStoreThatCannotBeUpdatedServesNothingUntilItCan(t *testing.T) {
	m := newMachine(t)
	m.deploy(1, spec(inDist), map[string]string{"dist/a.js": "a"})
	indexes := filepath.Join(m.Dir, indexesDir)
	if err := errors.Join(os.Rename(indexes, indexes+".away"), os.WriteFile(indexes, nil, 0o600)); err != nil || m.Sync() == nil {
		t.Fatalf("Sync has not failed: %v", err)
	}
	m.serves("after the failure", nil)
	if err := errors.Join(os.Remove(indexes), os.Rename(indexes+".away", indexes), os.WriteFile(filepath.Join(indexes, "junk"), nil, 0o600)); err != nil {
		t.Fatal(err)
	}
	m.change(func(*Offer) {})
	m.serves("at the next occasion", map[string]string{"/assets/a.js": "a"})
}

func TestALargeFileDoesNotFitBesideAnother(t *testing.T) {
	files := []chosen{{url: "/a.mp4", Size: maxBytes/2 + 1}, {url: "/b.mp4", Size: maxBytes / 2}, {url: "/c.mp4", Size: maxBytes / 2}}
	if got := withinBounds(files); len(got) != 2 || got[0].url != "/b.mp4" {
		t.Errorf("got %v", got)
	}
}
