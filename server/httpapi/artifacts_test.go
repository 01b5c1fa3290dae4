package httpapi

import (
	"encoding/json"
	"errors"
	"net/http"
	"strings"
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
)

type artifactsBackend struct {
	*backend
	all []*starling.Artifact
}

func (b artifactsBackend) Artifacts() []*starling.Artifact { return b.all }

func TestArtifactsAreFilteredAtTheServer(t *testing.T) {
	srv := serve(t, Config{Services: servicesOf(artifactsBackend{newBackend("r1"), []*starling.Artifact{
		{App: "a", Bytes: 7, Chunks: 2}, {App: "b", Bytes: 7, Chunks: 1}, {App: "c"}, {App: "d", Bytes: 7, Chunks: 1},
	}})})
	for query, want := range map[string]string{"": "abcd", "bytes=0": "c", "bytes=7&chunks=1": "bd", "chunks=1&newest=1": "b", "bytes=8": ""} {
		res, body := request(t, srv, http.MethodGet, "/v1/artifacts?"+query, "")
		var found []starling.Artifact
		if err := errors.Join(res.Body.Close(), json.Unmarshal([]byte(body), &found)); err != nil {
			t.Fatalf("%q: %s: %v", query, body, err)
		}
		var apps []string
		for _, a := range found {
			apps = append(apps, a.App)
		}
		if strings.Join(apps, "") != want {
			t.Errorf("%q: got %v, want %s", query, apps, want)
		}
	}
}
