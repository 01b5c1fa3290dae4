package httpapi

import (
	"bytes"
	"encoding/json"
	"flag"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

var update = flag.Bool("update", false, "write golden files")

func TestDeploymentDocument(t *testing.T) {
	b := newBackend("r1")
	d := fixture(t, b)
	srv := serve(t, Config{Services: servicesOf(b)})
	res, body := request(t, srv, "GET", "/v1/deployments/"+d.ID, "")
	if res.StatusCode != 200 || res.Header.Get(HeaderIndex) != "2" {
		t.Fatalf("%s, index %q", res.Status, res.Header.Get(HeaderIndex))
	}
	var doc map[string]json.RawMessage
	if err := json.Unmarshal([]byte(body), &doc); err != nil {
		t.Fatal(err)
	}
	// Names of DESIGN.md that other programs rely on.
	for _, field := range strings.Fields(`id app sha artifact generation phase reason created_at deadline
		timings{queued_ms,build_ms,replicate_ms,stage_ms,rollout_ms,total_ms}
		regions[{name,placed,chunks_done,chunks_total}] machines{target,staged,healthy,failed,absent}
		bytes{artifact,new,wan,cache_out,peer}`) {
		name, inner, _ := strings.Cut(strings.NewReplacer("[", "", "]", "", "}", "").Replace(field), "{")
		raw, ok := doc[name]
		if !ok {
			t.Errorf("%s is missing", name)
			continue
		}
		if inner == "" {
			continue
		}
		var obj map[string]json.RawMessage
		if json.Unmarshal(bytes.Trim(raw, "[]"), &obj) != nil {
			t.Errorf("%s is %s", name, raw)
		}
		for _, sub := range strings.Split(inner, ",") {
			if _, ok := obj[sub]; !ok {
				t.Errorf("%s lacks %s", name, sub)
			}
		}
	}
	golden(t, "deployment_fields.golden", strings.Join(fieldNames("", []byte(body)), "\n")+"\n")

	// Lists show the same documents, and none as an empty list.
	_, listed := request(t, srv, "GET", "/v1/deployments", "")
	if strings.TrimSpace(listed) != "["+strings.TrimSpace(body)+"]" {
		t.Errorf("list:\n%s\none:\n%s", listed, body)
	}
	if _, empty := request(t, srv, "GET", "/v1/deployments?app=none", ""); strings.TrimSpace(empty) != "[]" {
		t.Errorf("empty list %q", empty)
	}
}

// fieldNames returns the paths of all fields of a JSON value, sorted.
func fieldNames(prefix string, raw json.RawMessage) []string {
	var obj map[string]json.RawMessage
	if json.Unmarshal(raw, &obj) != nil {
		var items []json.RawMessage
		if json.Unmarshal(raw, &items) == nil && len(items) > 0 {
			return fieldNames(prefix+"[]", items[0])
		}
		return []string{prefix}
	}
	var out []string
	for k, v := range obj {
		out = append(out, fieldNames(strings.TrimPrefix(prefix+"."+k, "."), v)...)
	}
	slices.Sort(out)
	return out
}

func golden(t *testing.T, name, got string) {
	t.Helper()
	path := filepath.Join("testdata", name)
	if *update {
		if err := os.MkdirAll("testdata", 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(got), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if got != string(want) {
		t.Errorf("%s differs (go test -update writes it):\n%s", path, got)
	}
}
