package filetime

import (
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestChoose(t *testing.T) {
	const commit, now = 100, 500
	m := starling.Manifest{Version: starling.ManifestVersion, Chunker: "test"}
	sameAt := func(seconds int64) starling.Digest {
		same := m
		same.Time = seconds
		encoded, err := same.Encode()
		if err != nil {
			t.Fatal(err)
		}
		return starling.DigestOf(encoded)
	}
	for name, c := range map[string]struct {
		earlier []Earlier
		want    int64
	}{
		"first release":             {nil, commit},
		"unused time":               {[]Earlier{{Time: 99}, {Time: 101}}, commit},
		"used time":                 {[]Earlier{{Time: commit}}, now},
		"several builds a second":   {[]Earlier{{Time: now + 1}, {Time: now}, {Time: commit}}, now + 2},
		"first build is forgotten":  {[]Earlier{{Time: 400, Displaced: true}}, now},
		"same files":                {[]Earlier{{Time: commit}, {Time: 400, Digest: sameAt(400)}}, 400},
		"same files, manifest lost": {[]Earlier{{Displaced: true, Digest: sameAt(commit)}}, commit},
	} {
		if got, collides := Choose(&m, commit, now, c.earlier); got != c.want || collides != (c.want >= now) {
			t.Errorf("%s: %d, %t; want %d", name, got, collides, c.want)
		}
	}
}
