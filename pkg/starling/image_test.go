package starling

import (
	"strings"
	"testing"
)

func TestParseImageRef(t *testing.T) {
	pin := "@" + DigestOf(nil).String()
	for text, want := range map[string]string{
		"nginx": "docker.io/library/nginx ", "a/b:1.4": "docker.io/a/b 1.4", "localhost/a": "localhost/a ", "[::1]:5000/a/b:c" + pin: "[::1]:5000/a/b c",
		"": "", "Shop": "", "a:": "", "https://r.example/a": "", "r.example/../a": "", "a@sha256:12": "", "user:secret@r.example/a": "",
	} {
		ref, err := ParseImageRef("image", text)
		if want == "" && (err == nil || strings.Contains(err.Error(), "user:secret")) || want != "" && ref.Name()+" "+ref.Tag != want {
			t.Errorf("%q: got %+v, %v", text, ref, err)
		}
	}
}

func FuzzParseImageRef(f *testing.F) {
	f.Add("registry.example:5000/a/b:1@" + DigestOf(nil).String())
	f.Fuzz(func(t *testing.T, text string) {
		ref, err := ParseImageRef("image", text)
		if err != nil || len(ref.Name()) > maxImageRefBytes {
			return
		}
		if again, err := ParseImageRef("image", ref.Name()); err != nil || again.Name() != ref.Name() {
			t.Errorf("%q is named %q, which parses as %+v, %v", text, ref.Name(), again, err)
		}
	})
}

func TestAnAppAcceptsOnlyItsRepository(t *testing.T) {
	app := App{Name: "shop", Source: SourceSpec{Image: "r.example/shop"}}
	for image, ok := range map[string]bool{"r.example/shop:1": true, "r.example/shop2:1": false, "other.example/shop:1": false} {
		if err := app.CheckImage(image); (err == nil) != ok {
			t.Errorf("%s: %v", image, err)
		}
	}
}
