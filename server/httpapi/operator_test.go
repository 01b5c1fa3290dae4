package httpapi

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// saved is the state of a backend as the API hands it out.
func saved(t *testing.T, b *backend) string {
	t.Helper()
	var out strings.Builder
	if err := b.fsm.View().WriteSnapshot(&out); err != nil {
		t.Fatal(err)
	}
	return out.String()
}

// What the API saves, it takes back, while apps made since are kept.
func TestSnapshotThereAndBack(t *testing.T) {
	b := newBackend("r1")
	srv := serve(t, Config{Services: servicesOf(b)})
	request(t, srv, "POST", "/v1/apps", `{"name":"kept"}`)
	res, body := request(t, srv, "GET", "/v1/operator/snapshot", "")
	if res.StatusCode != 200 || body != saved(t, b) {
		t.Fatalf("%s: %q", res.Status, body)
	}
	request(t, srv, "POST", "/v1/apps", `{"name":"late"}`)
	before := b.fsm.View().Index()
	res, answer := request(t, srv, "PUT", "/v1/operator/snapshot", body)
	var info starling.SnapshotInfo
	if err := json.Unmarshal([]byte(answer), &info); err != nil || res.StatusCode != 200 || info.Region != "r1" || info.Records["apps"] != 2 || info.Index <= before {
		t.Errorf("%s: %s, %v", res.Status, answer, err)
	}
	if _, late := b.App("late"); !late || len(b.Apps()) != 2 {
		t.Errorf("after the restore: %v", b.Apps())
	}
}
