package static

import (
	"fmt"
	"strings"
	"testing"
)

func TestCheck(t *testing.T) {
	const passes = "<nil>"
	for page, want := range map[string]string{
		`<p>Hello`: passes,
		`<base href="js/"><base href="js/"><script src="a.js"></script>`:       passes,
		`<script src="js\a.js?v=1"></script><script src="gone.js"></script>`:   passes,
		`<script src="//cdn.example/b.js"></script><link rel=icon href=b.ico>`: passes,
		`<!-- <script src="b.js"></script> --><script>run()</script>`:          passes,
		`<base href="/js/"><script src="a.js"></script>`:                       passes,
		`<script src="/shop/js/a.js"></script>`:                                "instead of /shop/",
		`<base href="/shop/"><script src="js/a.js"></script>`:                  "instead of /shop/",
		`<link rel=stylesheet href=a.css><script src=b.js></script>`:           "build.command",
		`<LINK REL=stylesheet HREF=dist/b.css>`:                                "build.command",
		`<script type=module src=/main.tsx></script>`:                          "cannot run",
	} {
		err := newSite(t, "", map[string]string{"index.html": page, "js/a.js": "", "a.css": "", "main.tsx": ""}).Check()
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: got %v, want %s", page, err, want)
		}
	}
	check(t, newSite(t, "200.html", map[string]string{"200.html": ""}).Check())
	if newSite(t, "", map[string]string{"dist/index.html": ""}).Check() == nil {
		t.Error("a site without a first page passes")
	}
}
