package notify

import (
	"encoding/json"
	"fmt"
	"net/http"
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestGitLabStatusesStayInOnePipeline(t *testing.T) {
	for _, tc := range []struct{ actor, template, want string }{
		{"ann", `{}`, "<nil>/<nil> main/7 <nil>/<nil>"},
		{"webhook:gl", `{}`, "main/<nil> main/7 main/<nil>"},
		{"webhook:gl", `{"ref": "own"}`, "own/<nil> own/<nil> own/<nil>"},
	} {
		h := newHost(t, starling.SinkGitLab, "/statuses/{sha}")
		h.target.Template = tc.template
		h.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
			var got map[string]any
			if err := json.NewDecoder(r.Body).Decode(&got); err != nil {
				t.Error(err)
			}
			h.states = append(h.states, fmt.Sprintf("%v/%v", got["ref"], got["pipeline_id"]))
			fmt.Fprint(w, `{"ref": "main", "pipeline_id": 7}`)
		})
		d := deployment()
		d.Actor, d.Spec.Source.Branch = tc.actor, "main"
		for _, phase := range []starling.Phase{"queued", "succeeded", "succeeded"} {
			var m Message
			m.setDeployment(d, phase)
			if err := h.poster.Post(t.Context(), &h.target, &m, now); err != nil {
				t.Fatal(err)
			}
		}
		h.has(tc.want)
	}
}
