package starling

import (
	"slices"
	"strings"
	"testing"
)

func appWithAssets(assets map[string]string, change func(*DeploySpec)) *App {
	a := &App{Name: "shop", Deploy: DeploySpec{Run: []string{"./web"}, Switch: SwitchProxy, Proxy: &Proxy{Protocol: ProxyHTTP}, Assets: assets}}
	if change != nil {
		change(&a.Deploy)
	}
	a.SetDefaults()
	return a
}

func TestAssetFoldersAsPeopleTypeThem(t *testing.T) {
	a := appWithAssets(map[string]string{"/static/": "./staticfiles/", "/": "."}, nil)
	if err := a.Validate(); err != nil {
		t.Fatal(err)
	}
	if got, want := a.Deploy.AssetFolders(), []AssetFolder{{"/", "."}, {"/static", "staticfiles"}}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestInvalidAssetsNameTheirCause(t *testing.T) {
	good := map[string]string{"/assets": "dist"}
	for want, a := range map[string]*App{
		`"dist" is not the start`:     appWithAssets(map[string]string{"dist": "/assets"}, nil),
		`"/assets/*" is not the`:      appWithAssets(map[string]string{"/assets/*": "dist"}, nil),
		`"//cdn.example" is not the`:  appWithAssets(map[string]string{"//cdn.example": "dist"}, nil),
		`"../data" is not the path`:   appWithAssets(map[string]string{"/assets": "../data"}, nil),
		`"" is not the path`:          appWithAssets(map[string]string{"/assets": ""}, nil),
		`"$DIR" is not the path`:      appWithAssets(map[string]string{"/assets": "$DIR"}, nil),
		"must be relative":            appWithAssets(map[string]string{"/assets": "/etc"}, nil),
		"listed twice":                appWithAssets(map[string]string{"/a": "x", "/a/": "y"}, nil),
		"needs the HTTP proxy":        appWithAssets(good, func(d *DeploySpec) { d.Proxy.Protocol = ProxyTCP }),
		"needs assets":                appWithAssets(nil, func(d *DeploySpec) { d.WithdrawAssets = []string{"/a.js"} }),
		`"a.js" is not a URL's path`:  appWithAssets(good, func(d *DeploySpec) { d.WithdrawAssets = []string{"a.js"} }),
		`"/a[.js" is not a URL's pat`: appWithAssets(good, func(d *DeploySpec) { d.WithdrawAssets = []string{"/a[.js"} }),
		"no process is named web": appWithAssets(good, func(d *DeploySpec) {
			d.Run, d.Processes = nil, map[string]Process{"api": {Run: []string{"./api"}, Port: 80}}
		}),
	} {
		if err := a.Validate(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
	if err := appWithAssets(map[string]string{"/assets": "/app/dist"}, func(d *DeploySpec) { d.Run, d.Container = nil, &Container{} }).Validate(); err != nil {
		t.Errorf("an absolute path in an image: %v", err)
	}
}

func TestWithdrawnAssetsAreFilesFoldersOrPatterns(t *testing.T) {
	d := DeploySpec{WithdrawAssets: []string{"/assets/admin-*.js", "/static/private/", "/_next/static/[id].js"}}
	for name, want := range map[string]bool{
		"/assets/admin-1a2b.js": true, "/assets/index-1a2b.js": false, "/static/private/a/b.css": true, "/static/private.css": false, "/_next/static/[id].js": true,
	} {
		if got := d.WithdrawsAsset(name); got != want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}
