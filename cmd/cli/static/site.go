// Package static is the file server behind `starling serve`.
//
// site.go maps requests to files, files.go opens those that are public, etags.go supplies entity tags,
// check.go inspects the first page, and server.go has the timeouts and the shutdown.
package static

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"net/http"
	"net/url"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/starlingdeploy/starling/internal/webfiles"
)

const (
	indexPage    = "index.html"
	notFoundPage = "404.html"
)

// Config describes a site.
type Config struct {
	Dir       string
	Fallback  string   // page for client-side routes, relative to Dir; empty for none
	Immutable []string // directories, relative to Dir, whose files get a new name whenever they change
	Hidden    []string // extensions of files that are not served, in lower case and without the dot
	Log       *slog.Logger
}

// Site is an HTTP handler for the public files of a directory.
type Site struct {
	conf  Config
	root  *os.Root
	etags etags
}

// Open fails if the directory or the fallback page is missing. The caller must close the site.
func Open(conf Config) (*Site, error) {
	root, err := openRoot(conf.Dir)
	if err != nil {
		return nil, fmt.Errorf("open the site's directory: %w", err)
	}
	s := &Site{conf: conf, root: root}
	if conf.Fallback != "" {
		s.conf.Fallback = relative(filepath.ToSlash(conf.Fallback))
		if _, ok := s.resolve(s.conf.Fallback); !ok {
			return nil, errors.Join(fmt.Errorf("the fallback page %s is not a public file in %s", conf.Fallback, conf.Dir), root.Close())
		}
	}
	return s, nil
}

// Close releases the directory.
func (s *Site) Close() error { return s.root.Close() }

func (s *Site) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Cache-Control", "no-cache") // also for redirects and errors, which the next release may change
	w.Header().Set("X-Content-Type-Options", "nosniff")
	if r.Method != http.MethodGet && r.Method != http.MethodHead {
		w.Header().Set("Allow", "GET, HEAD")
		http.Error(w, "405 method not allowed", http.StatusMethodNotAllowed)
		return
	}
	err := s.route(w, r)
	if errors.Is(err, fs.ErrNotExist) {
		err = s.sendNotFound(w)
	}
	if err != nil {
		s.conf.Log.Error("cannot read a file", "error", err)
		http.Error(w, "500 internal server error", http.StatusInternalServerError)
	}
}

// route answers a request, or returns an error without having written anything.
func (s *Site) route(w http.ResponseWriter, r *http.Request) error {
	name := relative(r.URL.Path)
	if !s.isPublic(name) {
		return fs.ErrNotExist
	}
	index := path.Join(name, indexPage)
	candidates := []string{name, name + ".html"}
	if name == "" || strings.HasSuffix(r.URL.Path, "/") {
		candidates = []string{index}
	}
	for _, candidate := range candidates {
		if err := s.sendFile(w, r, candidate); !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	if _, ok := s.resolve(index); ok {
		// A relative location cannot name another host, and stays right behind a proxy that strips a prefix.
		to := url.URL{Path: "./" + path.Base(name) + "/", RawQuery: r.URL.RawQuery}
		w.Header().Set("Location", to.String())
		w.WriteHeader(http.StatusMovedPermanently)
		return nil
	}
	if s.conf.Fallback == "" || isWithin(webfiles.WellKnown, name) || s.isImmutable(name) {
		return fs.ErrNotExist
	}
	if path.Ext(name) != "" { // an asset, unless a browser navigates to a route such as /users/jane.doe
		w.Header().Set("Vary", "Accept")
		if webfiles.MediaType(name) != "" || !strings.Contains(r.Header.Get("Accept"), "text/html") {
			return fs.ErrNotExist
		}
	}
	return s.sendFile(w, r, s.conf.Fallback)
}

func (s *Site) isImmutable(name string) bool {
	return slices.ContainsFunc(s.conf.Immutable, func(dir string) bool { return isWithin(relative(dir), name) })
}

func (s *Site) sendFile(w http.ResponseWriter, r *http.Request, name string) error {
	f, info, err := s.open(name)
	if err != nil {
		return err
	}
	defer f.Close()
	etag, err := s.etags.of(f, info)
	if err != nil {
		return err
	}
	w.Header().Set("ETag", etag)
	if mediaType := webfiles.MediaType(name); mediaType != "" {
		w.Header().Set("Content-Type", mediaType)
	}
	if s.isImmutable(name) {
		w.Header().Set("Cache-Control", "public, max-age=31536000, immutable")
	}
	// There is no Last-Modified: file times may be equal in all releases, and go back in a rollback.
	http.ServeContent(w, r, name, time.Time{}, f)
	return nil
}

func (s *Site) sendNotFound(w http.ResponseWriter) error {
	f, info, err := s.open(notFoundPage)
	if errors.Is(err, fs.ErrNotExist) {
		http.Error(w, "404 page not found", http.StatusNotFound)
		return nil
	} else if err != nil {
		return err
	}
	defer f.Close()
	w.Header().Set("Content-Type", webfiles.MediaType(notFoundPage))
	w.Header().Set("Content-Length", strconv.FormatInt(info.Size(), 10))
	w.WriteHeader(http.StatusNotFound)
	_, _ = io.Copy(w, f) // the client detects a short body by its length
	return nil
}
