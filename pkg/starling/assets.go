package starling

import (
	"cmp"
	"maps"
	"path"
	"slices"
	"strings"
)

// Bounds of DeploySpec.Assets and DeploySpec.WithdrawAssets.
const (
	maxAssetFolders    = 16
	maxWithdrawnAssets = 100
	maxAssetPathBytes  = 512
)

// AssetFolder is an entry of DeploySpec.Assets, in its shortest form.
type AssetFolder struct {
	Prefix string `json:"prefix"` // of URL paths, such as /assets or /
	Dir    string `json:"dir"`    // relative to the release's working directory, or absolute in an image
}

// AssetFolders returns the entries of Assets, sorted by prefix.
func (d *DeploySpec) AssetFolders() []AssetFolder {
	var folders []AssetFolder
	for prefix, dir := range d.Assets {
		folders = append(folders, AssetFolder{path.Clean(prefix), path.Clean(dir)})
	}
	slices.SortFunc(folders, func(a, b AssetFolder) int { return cmp.Compare(a.Prefix, b.Prefix) })
	return folders
}

// HasAssetSettings reports whether Assets or WithdrawAssets is set.
func (d *DeploySpec) HasAssetSettings() bool { return len(d.Assets)+len(d.WithdrawAssets) > 0 }

// SameAssets reports whether two specs publish the same files of a release.
func (d *DeploySpec) SameAssets(o *DeploySpec) bool {
	return slices.Equal(d.AssetFolders(), o.AssetFolders()) && slices.Equal(d.WithdrawAssets, o.WithdrawAssets)
}

// SameServer reports whether two specs start their web process in the same way. Its arguments can decide which files it serves.
func (d *DeploySpec) SameServer(o *DeploySpec) bool {
	a, b := d.WebPart(), o.WebPart()
	return a != nil && b != nil && slices.Equal(a.Run, b.Run) && (a.Container == nil) == (b.Container == nil)
}

// WithdrawsAsset reports whether an entry of WithdrawAssets matches a URL path, or a folder above it.
func (d *DeploySpec) WithdrawsAsset(urlPath string) bool {
	return slices.ContainsFunc(d.WithdrawAssets, func(pattern string) bool {
		pattern = path.Clean(pattern)
		for name := urlPath; ; name = path.Dir(name) {
			// Next.js has file names such as [id].js, which as patterns would not match themselves.
			if matched, _ := path.Match(pattern, name); matched || name == pattern {
				return true
			} else if len(name) <= 1 {
				return false
			}
		}
	})
}

// WebPart returns the spec of the process that gets the app's visitors, or nil if there is none.
func (d *DeploySpec) WebPart() *DeploySpec {
	for _, p := range d.Parts() {
		if cmp.Or(p.Process, MainProcess) == MainProcess {
			return &p.Deploy
		}
	}
	return nil
}

func (d *DeploySpec) checkAssets() error {
	if !d.HasAssetSettings() {
		return nil
	}
	switch web := d.WebPart(); {
	case len(d.Assets) == 0:
		return WithHint("deploy.withdraw_assets", "remove it: without assets, only the running release answers", "needs assets")
	case len(d.Assets) > maxAssetFolders:
		return Invalidf("deploy.assets", "%d folders exceed the limit of %d", len(d.Assets), maxAssetFolders)
	case len(d.WithdrawAssets) > maxWithdrawnAssets:
		return Invalidf("deploy.withdraw_assets", "%d entries exceed the limit of %d", len(d.WithdrawAssets), maxWithdrawnAssets)
	case web == nil:
		return WithHint("deploy.assets", "rename the process that serves the pages", "no process is named "+MainProcess)
	case web.Switch != SwitchProxy || web.ProxyProtocolOf("").Protocol != ProxyHTTP:
		return WithHint("deploy.assets", `set switch = "proxy", with an http health check or proxy { protocol = "http" }`, "needs the HTTP proxy, which serves the files")
	}
	seen := map[string]bool{}
	for _, prefix := range slices.Sorted(maps.Keys(d.Assets)) {
		switch dir := d.Assets[prefix]; {
		case !isURLPath(prefix) || strings.ContainsAny(prefix, "*?#%"):
			return Invalidf("deploy.assets", "%.100q is not the start of a URL's path, such as /assets", prefix)
		case seen[path.Clean(prefix)]:
			return Invalidf("deploy.assets", "%.100q is listed twice", prefix)
		case dir == "" || !isPlainPath(dir) || strings.ContainsAny(dir, "*$"):
			return Invalidf("deploy.assets", "%.100q is not the path of a folder in the release, such as dist/assets", dir)
		case path.IsAbs(dir) && d.Container == nil:
			return Invalidf("deploy.assets", "%.100q must be relative to the build's output", dir)
		}
		seen[path.Clean(prefix)] = true
	}
	for _, pattern := range d.WithdrawAssets {
		if _, err := path.Match(pattern, ""); err != nil || !isURLPath(pattern) {
			return Invalidf("deploy.withdraw_assets", "%.100q is not a URL's path or a pattern, such as /assets/index-*.js", pattern)
		}
	}
	return nil
}

func isURLPath(s string) bool { return path.IsAbs(s) && !strings.HasPrefix(s, "//") && isPlainPath(s) }

func isPlainPath(s string) bool {
	odd := func(r rune) bool { return r < ' ' || r == '\\' }
	return len(s) <= maxAssetPathBytes && !slices.Contains(strings.Split(s, "/"), "..") && !strings.ContainsFunc(s, odd)
}
