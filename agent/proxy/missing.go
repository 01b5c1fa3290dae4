package proxy

import (
	"context"
	"net"
	"net/http"
	"net/url"
	"slices"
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
	maxLookedFiles = 16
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
	named   int      // local scripts and style sheets
	missing []string // URL paths of those that answer 404
}

// blame decides whether a file is the release's own. inStore: some release has it among its assets; own: this one does.
func (p firstPage) blame(name string, inStore, own bool) lack {
	named, broken := slices.Contains(p.missing, name), 2*len(p.missing) > p.named
	switch {
	case named && broken && (own || !inStore):
		return brokenPage
	case own, !inStore && (named || broken):
		return ownFile
	}
	return othersFile
}

func (x *exchange) blame(name string, inStore, own bool) lack {
	var page firstPage
	if (own || !inStore) && x.record.counter != nil {
		page = x.server.pages.of(x.routes.Release, x.app.backend.address, x.request.head)
	}
	return page.blame(name, inStore, own)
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
	if p.page.named > 0 || p.looks == maxLooks || time.Since(p.lookedAt) < lookPause {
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
		if p.release == release && page.named > 0 {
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

func (l *look) firstPage() (page firstPage) {
	ctx, cancel := context.WithTimeout(context.Background(), lookTimeout)
	defer cancel()
	for _, name := range l.namedFiles(ctx, "/", maxRedirects) {
		res, err := l.get(ctx, name, "*/*")
		if err != nil {
			return firstPage{}
		}
		_ = res.Body.Close() // only the status matters
		if page.named++; res.StatusCode == http.StatusNotFound {
			page.missing = append(page.missing, name)
		}
	}
	return page
}

func (l *look) namedFiles(ctx context.Context, at string, redirects int) (names []string) {
	res, err := l.get(ctx, at, "text/html")
	if err != nil {
		return nil
	}
	defer res.Body.Close()
	if to, err := res.Location(); err == nil && redirects > 0 && to.Host == l.host {
		return l.namedFiles(ctx, to.Path, redirects-1)
	} else if res.StatusCode != http.StatusOK {
		return nil
	}
	resources := webfiles.LocalResources(at, res.Body)
	for _, r := range append(resources["script"], resources["link"]...) {
		if webfiles.IsCode(r.Path) && len(names) < maxLookedFiles && !slices.Contains(names, r.Path) {
			names = append(names, r.Path)
		}
	}
	return names
}

func (l *look) get(ctx context.Context, path, accept string) (*http.Response, error) {
	req := &http.Request{Method: http.MethodGet, URL: &url.URL{Scheme: "http", Host: l.host, Path: path}, Header: l.header.Clone()}
	req.Header.Set("Accept", accept)
	dial := func(ctx context.Context, network, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, l.backend)
	}
	return (&http.Transport{DialContext: dial, DisableKeepAlives: true}).RoundTrip(req.WithContext(ctx))
}
