package proxy

import (
	"net/http"
	"net/url"
	"strings"

	"github.com/starlingdeploy/starling/agent/assets"
	"github.com/starlingdeploy/starling/internal/webfiles"
)

// answerForAsset follows the head of the app's response. If the app lacks a file that a release has, it returns what
// answers in the app's place. Otherwise it may change the head. Other responses cost a few comparisons.
func (x *exchange) answerForAsset() http.Handler {
	status := x.response.status
	fallback := x.response.html && (status == http.StatusOK || status == http.StatusPartialContent)
	missing := status == http.StatusNotFound || fallback || status == http.StatusRequestedRangeNotSatisfiable
	if !missing && (!x.response.anyOrigin || !x.routes.Assets) {
		return nil
	}
	name, err := url.PathUnescape(loggedTarget(x.request.target, false))
	if err != nil || !webfiles.MayBeAsset(name) {
		return nil
	}
	asset, inFolder := x.findAsset(name)
	own := asset != nil && asset.In(x.routes.Artifact)
	if !missing || own && status == http.StatusRequestedRangeNotSatisfiable {
		if own && x.response.anyOrigin {
			x.server.anyOrigin.Store(true)
		}
		return nil
	}
	switch {
	case asset != nil && !own:
		x.record.lacked(othersFile)
	case own, status == http.StatusNotFound && webfiles.IsCode(name):
		x.record.lacked(x.firstPage().blame(name, own))
	case fallback && webfiles.IsCode(name):
		x.record.lacked(x.firstPage().blameFallback(name))
	}
	if asset != nil {
		return x.withAppHeaders(asset)
	}
	if inFolder { // a cache that kept this response would hide the file from all visitors once a release has it
		head := withoutFields(x.response.head, "cache-control", "cdn-cache-control", "surrogate-control", "expires", "etag", "last-modified")
		x.response.head = appendLine(appendLine(head, "Cache-Control: no-store"))
	}
	return nil
}

func (x *exchange) findAsset(name string) (_ *assets.Asset, inFolder bool) {
	if !x.routes.Assets {
		return nil, false
	}
	return x.server.assets.Find(name)
}

// withAppHeaders adds the headers by which the app lets other sites use its files, as they must behind a CDN's host name.
// Some apps send them only with the files that they have.
func (x *exchange) withAppHeaders(asset http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, fields := splitHead(x.response.head)
		for h := range fields {
			if strings.HasPrefix(h.name, "access-control-") || strings.HasPrefix(h.name, "cross-origin-") || h.name == "strict-transport-security" {
				w.Header().Add(h.name, h.value)
			}
		}
		if w.Header().Get("Access-Control-Allow-Origin") != "" {
			w.Header().Add("Vary", "Origin")
		} else if x.server.anyOrigin.Load() {
			w.Header().Set("Access-Control-Allow-Origin", "*")
		}
		asset.ServeHTTP(w, r)
	})
}
