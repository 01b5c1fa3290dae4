package starling_test

import (
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestDigestText(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		d := starling.DigestOf(rapid.SliceOf(rapid.Byte()).Draw(t, "content"))
		back, err := starling.ParseDigest(d.String())
		if err != nil || back != d {
			t.Fatalf("%v, %v", back, err)
		}
	})
	for _, s := range []string{"sha256:", "sha256:zz", "md5:" + strings.Repeat("0", 64), strings.Repeat("0", 64)} {
		if _, err := starling.ParseDigest(s); err == nil {
			t.Errorf("%q was accepted", s)
		}
	}
}
