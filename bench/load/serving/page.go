package serving

import (
	"context"
	"errors"
	"math/rand/v2"
	"net/http"
	"os"
	"sync"
	"time"

	"github.com/starlingdeploy/starling/bench/load/outage"
	"github.com/starlingdeploy/starling/bench/load/testapp"
	"github.com/starlingdeploy/starling/internal/base/retry"
)

const (
	pageEvery    = 10 // requests
	openTabEvery = 3  // pages
	openTabDelay = 3 * time.Second
)

// writeAssets replaces the previous release's assets in root.
func writeAssets(root *os.Root, release testapp.Release) error {
	err := errors.Join(root.RemoveAll(testapp.AssetDir), root.Mkdir(testapp.AssetDir, 0o755))
	for _, path := range release.Files() {
		err = errors.Join(err, root.WriteFile("."+path, []byte(testapp.AssetContent(path)), 0o644))
	}
	return err
}

// surelyKeeps reports whether too few releases have followed a version to displace it, even if all of them have shipped.
func (a *app) surelyKeeps(version int) bool { return int(a.newest.Load())-version < a.keep }

// loadPage requests the page and then its assets, each from a random endpoint. An open tab requests one more later, unless ctx ends.
func (b *balancer) loadPage(ctx context.Context, transport *http.Transport, openTab bool) {
	request := func(path string) outage.Request { return send(transport, b.pick(time.Now(), rand.Int()), path) }
	first := request("/")
	if b.done(first); first.Error != "" {
		return
	}
	var page *outage.Page
	b.app.report(func(j *outage.Judge, _ time.Time) { page = j.Page(first.Release) })
	load := func(path string) {
		r := request(path)
		b.app.report(func(j *outage.Judge, now time.Time) {
			r.Done = now
			j.Asset(page, r)
		})
	}
	assets := testapp.AssetsOf(first.Release.Version)
	var loads sync.WaitGroup
	loads.Go(func() { load(assets.Style) })
	loads.Go(func() { load(assets.Script) })
	loads.Wait()
	if openTab && retry.Sleep(ctx, openTabDelay) == nil && b.app.surelyKeeps(first.Release.Version) {
		load(assets.Chunk)
	}
}
