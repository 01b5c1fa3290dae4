package static

import (
	"errors"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// newSite serves files that all have the same time. Content that begins with "->" makes a symbolic link.
func newSite(t *testing.T, fallback string, files map[string]string) *Site {
	t.Helper()
	dir := filepath.Join(t.TempDir(), ".starling", "site")
	for name, content := range files {
		name = filepath.Join(dir, name)
		check(t, os.MkdirAll(filepath.Dir(name), 0o755))
		if target, ok := strings.CutPrefix(content, "->"); ok {
			check(t, os.Symlink(target, name))
		} else {
			check(t, errors.Join(os.WriteFile(name, []byte(content), 0o644), os.Chtimes(name, time.Time{}, time.Unix(1e9, 0))))
		}
	}
	s, err := Open(Config{Dir: dir, Fallback: fallback, Immutable: []string{"/hashed/"}, Log: slog.New(slog.DiscardHandler)})
	check(t, err)
	t.Cleanup(func() { check(t, s.Close()) })
	return s
}

func get(s *Site, target string, headers ...string) *httptest.ResponseRecorder {
	w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodGet, target, nil)
	for _, header := range headers {
		name, value, _ := strings.Cut(header, ": ")
		r.Header.Set(name, value)
	}
	s.ServeHTTP(w, r)
	return w
}

func want(t *testing.T, s *Site, target string, status int, body string, headers ...string) {
	t.Helper()
	if w := get(s, target, headers...); w.Code != status || w.Body.String() != body {
		t.Errorf("%s %q: got %d %q, want %d %q", target, headers, w.Code, w.Body, status, body)
	}
}

func TestRoutes(t *testing.T) {
	files := map[string]string{
		"index.html": "home", "about.html": "about", "about/team.html": "team", "docs/index.html": "docs", "404.html": "missing",
		"é x.txt": "text", "latest": "->docs", ".well-known/security.txt": "contact",
	}
	plain, app := newSite(t, "", files), newSite(t, "index.html", files)
	for _, s := range []*Site{plain, app} {
		for target, body := range map[string]string{
			"/": "home", "/index.html": "home", "/about?a=b": "about", "/about/team": "team", "/docs/": "docs", "/latest/": "docs",
			"/%C3%A9%20x.txt": "text", "/.well-known/security.txt": "contact",
		} {
			want(t, s, target, 200, body)
		}
		for _, target := range []string{"/old.js", "/a/b.PNG", "/hashed/old", "/.well-known/other", "/index.html/a.js", "/%00.js", "/" + strings.Repeat("a", 5000) + ".js"} {
			want(t, s, target, 404, "missing", "Accept: text/html")
		}
		want(t, s, "/model.glb", 404, "missing", "Accept: */*", "Range: bytes=0-1", "If-None-Match: *")
	}
	for _, target := range []string{"/users/7", "/users/jane.doe", "/about/"} {
		want(t, plain, target, 404, "missing", "Accept: text/html")
		want(t, app, target, 200, "home", "Accept: text/html")
	}
	w := httptest.NewRecorder()
	if app.ServeHTTP(w, httptest.NewRequest(http.MethodPost, "/", nil)); w.Code != 405 {
		t.Errorf("POST: %d", w.Code)
	}
}

func TestHeaders(t *testing.T) {
	s := newSite(t, "", map[string]string{"docs/index.html": "x", "a.mjs": "x", "a.wasm": "x", "a.woff2": "x", "hashed/a.css": "x", "hashed.css": "x"})
	for _, c := range [][3]string{
		{"/docs/", "Content-Type", "text/html; charset=utf-8"},
		{"/a.mjs", "Content-Type", "text/javascript; charset=utf-8"},
		{"/a.wasm", "Content-Type", "application/wasm"},
		{"/a.woff2", "Content-Type", "font/woff2"},
		{"/hashed/a.css", "Cache-Control", "public, max-age=31536000, immutable"},
		{"/hashed/missing.css", "Cache-Control", "no-cache"},
		{"/hashed.css", "Cache-Control", "no-cache"},
		{"/docs", "Cache-Control", "no-cache"},
		{"//docs?a=b", "Location", "./docs/?a=b"},
	} {
		if got := get(s, c[0]).Header().Get(c[1]); got != c[2] {
			t.Errorf("%q: got %q", c, got)
		}
	}
}

func TestPrivateFilesAreNeverServed(t *testing.T) {
	s := newSite(t, "", map[string]string{
		".env": "secret", ".git/config": "secret", "starling.hcl": "secret", "starling.hcl~": "secret", "a/prod.HCL": "secret", ".well-known/.key": "secret", "../outside": "secret",
		"env": "->.env", "git": "->.git", "app.html": "->starling.hcl", "a/index.html": "->../env", "404.html": "->.env", "up": "->..", "loop": "->loop",
	})
	for target := range strings.FieldsSeq(`/ /.env /%2eenv /.git/config /.git%2fconfig /starling.hcl /starling%2Ehcl/. /starling.hcl~ /a/prod.HCL
		/.well-known/.key /.well-known/../.env /../outside /%2e%2e/outside /a%5c..%5c.env /env /git/config /app /a /a/ /up/outside /loop`) {
		want(t, s, target, 404, "404 page not found\n")
	}
	for _, fallback := range []string{".env", "app.html", "../outside", "a", "missing.html"} {
		if _, err := Open(Config{Dir: s.conf.Dir, Fallback: fallback}); err == nil {
			t.Errorf("%s was accepted as the fallback page", fallback)
		}
	}
}

func TestValidatorsFollowTheContentAcrossReleases(t *testing.T) {
	release := func(content string) *Site { return newSite(t, "", map[string]string{"index.html": content}) }
	first, second, rollback := release("one"), release("two"), release("one")
	tag := get(first, "/").Header().Get("ETag")
	want(t, second, "/", 200, "two", "If-None-Match: "+tag)
	want(t, second, "/", 200, "two", "If-Modified-Since: "+time.Now().UTC().Format(http.TimeFormat))
	want(t, second, "/", 200, "two", "If-Range: "+tag, "Range: bytes=1-")
	want(t, rollback, "/", 304, "", "If-None-Match: "+tag)
	want(t, rollback, "/", 206, "ne", "If-Range: "+tag, "Range: bytes=1-")
	check(t, os.WriteFile(filepath.Join(first.conf.Dir, "index.html"), []byte("new"), 0o644))
	want(t, first, "/", 200, "new", "If-None-Match: "+tag)
}
