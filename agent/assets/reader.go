package assets

import (
	"cmp"
	"encoding/json"
	"io/fs"
	"mime"
	"net/http"
	"os"
	"path"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/klauspost/compress/gzhttp"

	"github.com/starlingdeploy/starling/internal/webfiles"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// Reader follows a Store of another process. It is safe for concurrent use. A nil Reader has no files.
type Reader struct {
	root *os.Root

	mu      sync.Mutex
	loaded  fs.FileInfo
	catalog *catalog
}

// OpenReader opens the directory of a Store, which may not exist yet. The process can then give up its privileges.
func OpenReader(dir string) (*Reader, error) {
	if err := makeDir(dir); err != nil {
		return nil, err
	}
	root, err := os.OpenRoot(dir)
	if err != nil {
		return nil, err
	}
	return &Reader{root: root}, nil
}

// current returns the catalog, which is empty if it is missing or unusable.
func (r *Reader) current() catalog {
	if r == nil {
		return catalog{}
	}
	info, err := r.root.Stat(catalogName)
	if err != nil {
		return catalog{}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.loaded == nil || !os.SameFile(info, r.loaded) || !info.ModTime().Equal(r.loaded.ModTime()) || info.Size() != r.loaded.Size() {
		text, err := r.root.ReadFile(catalogName)
		if err != nil {
			return catalog{}
		}
		if r.loaded, r.catalog = info, new(catalog); json.Unmarshal(text, r.catalog) != nil || r.catalog.Version != formatVersion {
			r.catalog = new(catalog)
		}
	}
	return *r.catalog
}

// Find looks up a decoded URL path. It returns nil if no release has that file, and then says whether one could have it.
// The path is only a key of the catalog, and never reaches the file system.
func (r *Reader) Find(url string) (_ *Asset, inFolder bool) {
	c := r.current()
	if entry, ok := c.Files[url]; ok {
		return &Asset{r.root, url, entry}, true
	}
	return nil, slices.ContainsFunc(c.Prefixes, func(prefix string) bool { return mayBeAsset(prefix, url) })
}

// Asset is a public file of one or more releases.
type Asset struct {
	root *os.Root
	url  string
	listed
}

// In reports whether a release has a file with this path.
func (a *Asset) In(release starling.Digest) bool { return slices.Contains(a.Releases, release.Short()) }

// ServeHTTP answers GET or HEAD. Caches must validate the response, because a name does not prove that its content never changes.
func (a *Asset) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Cache-Control", "no-cache")
	w.Header().Set("X-Content-Type-Options", "nosniff")
	f, err := a.root.Open(path.Join(contentDir, a.Content.Hex()))
	if err != nil { // it has just been removed
		http.NotFound(w, r)
		return
	}
	defer f.Close()
	mediaType := cmp.Or(webfiles.MediaType(a.url), mime.TypeByExtension(path.Ext(a.url)), "application/octet-stream")
	w.Header().Set("Content-Type", mediaType)
	w.Header().Set("ETag", `"`+a.Content.Hex()[:32]+`"`)
	var send http.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { http.ServeContent(w, r, "", time.Time{}, f) })
	if isCompressible(mediaType) && r.Header.Get("Range") == "" {
		if w.Header().Set("ETag", "W/"+w.Header().Get("ETag")); r.Method == http.MethodGet { // the tag is that of both encodings
			send = compressing()(send)
		}
	}
	send.ServeHTTP(w, r)
}

var compressing = sync.OnceValue(func() func(http.Handler) http.HandlerFunc {
	wrap, _ := gzhttp.NewWrapper(gzhttp.EnableZstd(false), gzhttp.ContentTypeFilter(isCompressible)) // the options are valid
	return wrap
})

func isCompressible(mediaType string) bool {
	hasSuffix := func(suffix string) bool { return strings.HasSuffix(mediaType, suffix) }
	return strings.HasPrefix(mediaType, "text/") || slices.ContainsFunc([]string{"json", "xml", "wasm", "ttf", "otf"}, hasSuffix)
}
