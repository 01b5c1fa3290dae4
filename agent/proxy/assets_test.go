package proxy

import (
	"fmt"
	"io"
	"net/http"
	"path"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/agent/assets"
	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// withAssets gives a proxy two releases. Release n has the files /assets/NAME-n.js, whose content is their name, 200 times.
func withAssets(t *testing.T) func(*server) {
	store, spec := &assets.Store{Dir: t.TempDir()}, &starling.DeploySpec{Assets: map[string]string{"/assets": "."}}
	both := []starling.Digest{{1}, {2}}
	store.Set(&assets.Offer{Kept: both, Shown: both, Goal: spec})
	for _, release := range both {
		must(store.Add(t.Context(), release, spec, func(string) (files []assets.File, _ error) {
			for _, name := range []string{"app", "lazy", "[id]"} {
				name = fmt.Sprint(name, "-", release[0], ".js")
				open := func() (io.ReadCloser, error) { return io.NopCloser(strings.NewReader(strings.Repeat(name, 200))), nil }
				files = append(files, assets.File{Name: name, Size: 200 * int64(len(name)), Origin: name, Open: open})
			}
			return files, nil
		}))
	}
	return func(s *server) { s.assets = must(assets.OpenReader(store.Dir)) }
}

// run routes to a new backend as release n.
func (p *running) run(n byte, handler http.HandlerFunc, edits ...func(*Routes)) {
	backend, _ := backendOf(p.t, handler)
	routes := Routes{Protocol: starling.ProxyHTTP, Backends: []string{backend}, Release: fmt.Sprint(n), Artifact: starling.Digest{n}, Assets: true}
	for _, edit := range edits {
		edit(&routes)
	}
	p.set(routes)
}

type fetched struct {
	status int
	header http.Header
	body   string
}

func (p *running) fetch(client *http.Client, method, path string, headers ...string) fetched {
	p.t.Helper()
	req := must(http.NewRequest(method, "http://"+p.address+path, nil))
	for i := 0; i < len(headers); i += 2 {
		req.Header.Set(headers[i], headers[i+1])
	}
	res, err := client.Do(req)
	if err != nil {
		p.t.Fatal(err)
	}
	defer res.Body.Close()
	return fetched{res.StatusCode, res.Header, string(must(io.ReadAll(res.Body)))}
}

func TestAnotherReleasesFileReplacesEveryKindOfMiss(t *testing.T) {
	for name, miss := range map[string]http.HandlerFunc{
		"404": http.NotFound,
		"fallback": func(w http.ResponseWriter, r *http.Request) {
			http.ServeContent(w, r, "index.html", time.Now(), strings.NewReader("<p>"))
		},
		"chunked": func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(http.StatusNotFound)
			w.(http.Flusher).Flush()
			fmt.Fprint(w, strings.Repeat("x", 100_000))
		},
		"closes": func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Connection", "close")
			http.NotFound(w, r)
		},
		"endless": func(w http.ResponseWriter, r *http.Request) {
			w.WriteHeader(http.StatusNotFound)
			for err := error(nil); err == nil && r.Method == http.MethodGet; {
				_, err = w.Write(make([]byte, 64<<10))
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			p := start(t, withAssets(t))
			p.run(2, miss)
			whole, plain := strings.Repeat("app-1.js", 200), p.client(false)
			compressing := &http.Client{Transport: new(http.Transport)}
			defer compressing.CloseIdleConnections()
			for want, got := range map[string]fetched{
				"200 " + whole: p.fetch(compressing, "GET", "/assets/app-1.js?v=1"),
				"200 " + strings.Repeat("[id]-1.js", 200): p.fetch(plain, "GET", "/assets/%5Bid%5D-1.js"),
				"206 " + whole[1592:]:                     p.fetch(plain, "GET", "/assets/app-1.js", "Range", "bytes=1592-"),
				"200 ":                                    p.fetch(plain, "HEAD", "/assets/app-1.js"),
				"304 ":                                    p.fetch(plain, "GET", "/assets/app-1.js", "If-None-Match", p.fetch(plain, "GET", "/assets/app-1.js").header.Get("ETag")),
			} {
				if fmt.Sprint(got.status, " ", got.body) != want {
					t.Errorf("got %d %.20q, want %.20q", got.status, got.body, want)
				}
			}
		})
	}
}

func TestReplacedResponsesKeepTheConnectionInStep(t *testing.T) {
	p := start(t, withAssets(t))
	p.run(2, http.NotFound)
	conn, r := p.dial()
	fmt.Fprint(conn, "GET /assets/app-1.js HTTP/1.1\r\nHost: a\r\nAccept-Encoding: gzip\r\n\r\nGET /other HTTP/1.1\r\nHost: a\r\n\r\n",
		"GET /assets/app-1.js HTTP/1.0\r\nAccept-Encoding: gzip\r\nConnection: keep-alive\r\n\r\n")
	for _, want := range []string{"200 [chunked] false", "404 [] false", "200 [] true"} {
		res, err := http.ReadResponse(r, nil)
		if err != nil {
			t.Fatal(err)
		}
		_, err = io.ReadAll(res.Body)
		res.Body.Close()
		if got := fmt.Sprint(res.StatusCode, " ", res.TransferEncoding, " ", res.Close); got != want || err != nil {
			t.Errorf("got %s, want %s: %v", got, want, err)
		}
	}
}

func TestTheRunningReleaseAnswersFirst(t *testing.T) {
	p := start(t, withAssets(t))
	client, status := p.client(false), new(atomic.Int64)
	app := func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "text/javascript")
		w.WriteHeader(int(status.Load()))
	}
	p.run(2, app)
	for _, want := range []int{200, 401, 403, 410, 500} {
		if status.Store(int64(want)); p.fetch(client, "GET", "/assets/app-1.js").body != "" {
			t.Errorf("status %d is replaced", want)
		}
	}
	status.Store(404)
	for _, path := range []string{"/assets/../catalog.json", "/assets/%2e%2e/catalog.json", "/assets/%zz.js", "//assets/app-1.js"} {
		conn, r := p.dial()
		fmt.Fprintf(conn, "GET %s HTTP/1.1\r\nHost: a\r\n\r\n", path)
		if line := must(r.ReadString('\n')); !strings.Contains(line, " 40") {
			t.Errorf("%s: %s", path, line)
		}
	}
	if got := p.fetch(client, "POST", "/assets/app-1.js"); got.status != 404 {
		t.Errorf("POST: %d", got.status)
	}
	if p.run(2, app, func(r *Routes) { r.Assets = false }); p.fetch(client, "GET", "/assets/app-1.js").status != 404 {
		t.Error("another process's port has the assets")
	}
}

func TestAMissingAssetIsNotCached(t *testing.T) {
	p := start(t, withAssets(t))
	p.run(2, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Cache-Control", "immutable")
		w.Header().Set("Expires", "Fri, 01 Jan 2100 00:00:00 GMT")
		if strings.Contains(r.URL.Path, "404") {
			w.WriteHeader(http.StatusNotFound)
		}
		fmt.Fprint(w, "<html>")
	})
	for path, want := range map[string]string{"/assets/404.js": "no-store", "/assets/fallback.css": "no-store", "/other/404.js": "immutable", "/assets/route": "immutable"} {
		if got := p.fetch(p.client(false), "GET", path); got.header.Get("Cache-Control") != want || (got.header.Get("Expires") == "") != (want == "no-store") || got.body != "<html>" {
			t.Errorf("%s: %+v", path, got)
		}
	}
}

func TestOtherSitesMayReadAssetsOnlyIfTheAppLetsThem(t *testing.T) {
	p := start(t, withAssets(t))
	p.run(2, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Set-Cookie", "session=1")
		if path.Base(r.URL.Path) == "app-1.js" {
			http.NotFound(w, r)
		} else {
			w.Header().Set("Access-Control-Allow-Origin", "*")
		}
	})
	for _, c := range [][2]string{{"/api/public.json", ""}, {"/assets/app-2.js", "*"}} {
		p.fetch(p.client(false), "GET", c[0])
		if got := p.fetch(p.client(false), "GET", "/assets/app-1.js").header; got.Get("Access-Control-Allow-Origin") != c[1] || got.Get("Set-Cookie") != "" {
			t.Errorf("after %s: %v", c[0], got)
		}
	}
}

// site has a first page behind a redirect. That names scripts, of which it serves some.
func site(named []string, served ...string) http.HandlerFunc { return siteAt("..", named, served...) }

// siteAt is site with another start of the scripts' URLs, in which HOST stands for the request's.
func siteAt(base string, named []string, served ...string) http.HandlerFunc {
	mux := http.NewServeMux()
	mux.Handle("/{$}", http.RedirectHandler("/en/", http.StatusFound))
	mux.HandleFunc("/en/", func(w http.ResponseWriter, r *http.Request) {
		for _, name := range named {
			fmt.Fprintf(w, `<script src="%s/assets/%s.js"></script>`, strings.Replace(base, "HOST", r.Host, 1), name)
		}
	})
	for _, name := range served {
		mux.HandleFunc("/assets/"+name+".js", func(http.ResponseWriter, *http.Request) {})
	}
	return mux.ServeHTTP
}

func singlePage(w http.ResponseWriter, _ *http.Request) {
	fmt.Fprint(w, `<!doctype html><script src="/assets/x-2.js"></script>`)
}

func TestAMissingScriptCountsOnlyAgainstItsOwnRelease(t *testing.T) {
	const excused, refused, failed = "0 refused, 0 failed", "1 refused, 0 failed", "0 refused, 1 failed"
	for name, c := range map[string]struct {
		second    http.HandlerFunc
		asks      string
		want      string
		noHistory bool
	}{
		"another release's, from the store":    {second: site([]string{"app-2"}, "app-2"), asks: "app-1", want: excused},
		"another release's, without a store":   {second: site([]string{"app-2"}, "app-2"), asks: "gone-1", want: excused},
		"its own, which it does not serve":     {second: site([]string{"app-2"}, "app-2"), asks: "lazy-2", want: refused},
		"half of its page's":                   {second: site([]string{"app-2", "x-2"}, "app-2"), asks: "x-2", want: refused},
		"all of its page's":                    {second: site([]string{"x-2"}), asks: "x-2", want: failed},
		"all of its page's, from the store":    {second: site([]string{"app-2"}), asks: "app-2", want: failed},
		"another's, while its own are gone":    {second: site([]string{"x-2"}), asks: "gone-1", want: refused},
		"all of its page's, by full URLs":      {second: siteAt("https://HOST", []string{"x-2"}), asks: "x-2", want: failed},
		"its page's, through a CDN":            {second: siteAt("//cdn.example", []string{"x-2"}), asks: "x-2", want: refused},
		"another's, through a CDN":             {second: siteAt("//cdn.example", []string{"x-2"}), asks: "gone-1", want: excused},
		"without a page, with a hash":          {second: http.NotFound, asks: "gone-1", want: excused},
		"without a page or a hash":             {second: http.NotFound, asks: "plain", want: refused},
		"all of its page's, behind a fallback": {second: singlePage, asks: "x-2", want: failed},
		"another's, behind a fallback":         {second: singlePage, asks: "gone-1", want: excused},
		"no release has ever served scripts":   {second: site([]string{"app-2"}), asks: "app-2", want: excused, noHistory: true},
	} {
		t.Run(name, func(t *testing.T) {
			var s *server
			p := start(t, withAssets(t), func(running *server) { s = running })
			client := p.client(false)
			count := func(release, name string) (c starling.TrafficCounts) {
				p.fetch(client, "GET", "/assets/"+name+".js")
				testenv.Until(t, time.Minute, "the request is counted", func() bool {
					if visits := must(p.TakeTraffic(t.Context())).Visits[release]; visits != nil {
						c = *visits
					}
					return c.Requests == 1
				})
				return c
			}
			if p.run(1, site([]string{"app-1"}, "app-1", "plain")); !c.noHistory {
				count("1", "app-1")
				count("1", "plain")
			}
			p.run(2, c.second)
			count("2", "first-9")
			testenv.Until(t, time.Minute, "the first page is known", func() bool { return s.pages.of("2", "", []byte("GET / HTTP/1.1\r\n\r\n")).seen })
			if got := count("2", c.asks); fmt.Sprintf("%d refused, %d failed", got.Refused, got.Errors) != c.want || got.LoggedProbes+got.LoggedProbeErrors != 0 {
				t.Errorf("got %+v, want %s", got, c.want)
			}
		})
	}
}

func TestBrowsersThatValidateByDateGetTheRestoredPage(t *testing.T) {
	inBothVersions(t, func(t *testing.T, p *running, client *http.Client, http2 bool) {
		built := time.Unix(1e9, 0).UTC()
		page := func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Cache-Control", "no-cache")
			http.ServeContent(w, r, "index.html", built, strings.NewReader("restored"))
		}
		since := func(date time.Time) fetched {
			return p.fetch(client, "GET", "/", "If-Modified-Since", date.Format(http.TimeFormat))
		}
		if p.run(1, page); since(built.Add(time.Hour)).status != http.StatusNotModified {
			t.Error("the app does not get the date outside a rollback")
		}
		p.run(1, page, func(r *Routes) { r.Restored = true })
		if got := since(built.Add(time.Hour)); got.body != "restored" {
			t.Errorf("with the rejected page's date: %+v", got)
		}
		if got := since(built); !http2 && (got.status != http.StatusNotModified || got.header.Get("Cache-Control") != "no-cache") {
			t.Errorf("with the restored page's date: %+v", got)
		}
	})
}
