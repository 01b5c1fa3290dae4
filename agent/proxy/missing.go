package proxy

import (
	"context"
	"io"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/starlingdeploy/starling/internal/webfiles"
)

// While two releases serve, each is asked for the other's scripts, and a 404 does not show whose script is missing.
// The release's first page does, so the proxy looks at that after the first such 404.

// Bounds of the looks at one release's first page.
const (
	maxLooks       = 3 // if it names no files, as when the request that caused the look had a wrong Host
	lookPause      = 10 * time.Second
	lookTimeout    = 10 * time.Second
	maxRedirects   = 3
	maxNamedFiles  = 128
	maxLookedFiles = 16
	sniffedBytes   = 512
)

// lack says how traffic analysis counts a request for a file that the app did not have.
type lack int

const (
	nothingLacked lack = iota
	othersFile         // it is another release's, or nobody's, and says nothing about this release
	ownFile            // it counts as a 404
	brokenPage         // the first page lacks most of its files, and this one: an error, if such files were served before
)

// firstPage is what a release's first page has shown.
type firstPage struct {
	seen    bool     // a look has ended
	named   []string // URL paths of its scripts and style sheets, also on other hosts, which may be a CDN in front of the app
	local   int      // those of them that are on its own host
	missing []string // those of them that answer 404, or with a page
}

// blame decides whether a file is the release's own. own says that it is among the release's assets.
func (p firstPage) blame(name string, own bool) lack {
	named, broken := slices.Contains(p.named, name), 2*len(p.missing) > p.local
	switch {
	case named && broken:
		return brokenPage
	case own, named, broken:
		return ownFile
	case p.seen && p.local == 0 && !webfiles.MayHaveHash(name): // nothing shows that the release serves any script
		return ownFile
	}
	return othersFile
}

// blameFallback is blame for a script that no release has in store, and whose response has the type of a page. Some
// working scripts have that type too, so only the look can tell.
func (p firstPage) blameFallback(name string) lack {
	if p.seen && !slices.Contains(p.missing, name) {
		return nothingLacked
	}
	return p.blame(name, false)
}

// firstPage returns what is known of the running release's first page, if its requests are counted.
func (x *exchange) firstPage() firstPage {
	if x.record.counter == nil {
		return firstPage{}
	}
	return x.server.pages.of(x.routes.Release, x.app.backend.address, x.request.head)
}

// firstPages holds the first page of the release that was last asked about.
type firstPages struct {
	mu       sync.Mutex
	release  string
	page     firstPage
	looks    int
	lookedAt time.Time
}

// of returns what is known now, and starts a look if one is due. That uses the Host and forwarding headers of a visitor's request.
func (p *firstPages) of(release, backend string, head []byte) firstPage {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.release != release {
		p.release, p.page, p.looks, p.lookedAt = release, firstPage{}, 0, time.Time{}
	}
	if len(p.page.named) > 0 || p.looks == maxLooks || time.Since(p.lookedAt) < lookPause {
		return p.page
	}
	p.looks, p.lookedAt = p.looks+1, time.Now()
	l := look{backend: backend, host: backend, header: http.Header{"User-Agent": {"starling"}}}
	_, fields := splitHead(head)
	for h := range fields {
		switch h.name {
		case "host":
			l.host = h.value
		case "x-forwarded-proto", "x-forwarded-host", "x-forwarded-port":
			l.header.Set(h.name, h.value)
		}
	}
	go func() {
		page := l.firstPage()
		p.mu.Lock()
		defer p.mu.Unlock()
		if p.release == release {
			p.page = page
		}
	}()
	return p.page
}

// look asks one backend as a new visitor would. It connects to nothing else.
type look struct {
	backend, host string
	header        http.Header
}

func (l *look) firstPage() firstPage {
	ctx, cancel := context.WithTimeout(context.Background(), lookTimeout)
	defer cancel()
	page := firstPage{seen: true}
	for _, r := range l.resources(ctx, "/", maxRedirects) {
		if !webfiles.IsCode(r.Path) || len(page.named) == maxNamedFiles || slices.Contains(page.named, r.Path) {
			continue
		}
		if page.named = append(page.named, r.Path); r.Host != "" && r.Host != l.host || page.local == maxLookedFiles {
			continue
		}
		res, err := l.get(ctx, r.Path, "*/*")
		if err != nil {
			return firstPage{}
		}
		if page.local++; isMissing(res) {
			page.missing = append(page.missing, r.Path)
		}
		_ = res.Body.Close() // only read
	}
	return page
}

// isMissing reports whether the response for a script or style sheet is 404, or a page in its place.
func isMissing(res *http.Response) bool {
	start, _ := io.ReadAll(io.LimitReader(res.Body, sniffedBytes)) // a part suffices
	return res.StatusCode == http.StatusNotFound || res.StatusCode == http.StatusOK && strings.HasPrefix(http.DetectContentType(start), "text/html")
}

func (l *look) resources(ctx context.Context, at string, redirects int) []webfiles.Resource {
	res, err := l.get(ctx, at, "text/html")
	if err != nil {
		return nil
	}
	defer res.Body.Close()
	if to, err := res.Location(); err == nil && redirects > 0 && to.Host == l.host {
		return l.resources(ctx, to.Path, redirects-1)
	} else if res.StatusCode != http.StatusOK {
		return nil
	}
	all := webfiles.Resources(at, res.Body)
	return append(all["script"], all["link"]...)
}

func (l *look) get(ctx context.Context, path, accept string) (*http.Response, error) {
	req := &http.Request{Method: http.MethodGet, URL: &url.URL{Scheme: "http", Host: l.host, Path: path}, Header: l.header.Clone()}
	req.Header.Set("Accept", accept)
	dial := func(ctx context.Context, network, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, l.backend)
	}
	return (&http.Transport{DialContext: dial, DisableKeepAlives: true}).RoundTrip(req.WithContext(ctx))
}
