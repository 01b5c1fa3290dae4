package appfile

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// fieldsOfAppFile lists what an app file may say, each as its path. A kind of block that stands in several places is
// listed with its fields where it stands outermost, and elsewhere by its name alone.
func fieldsOfAppFile() map[string]bool {
	type block struct {
		path string
		kind reflect.Type
	}
	fields, seen := map[string]bool{}, map[reflect.Type]bool{}
	for blocks := []block{{"", reflect.TypeFor[appBlock]()}}; len(blocks) > 0; blocks = blocks[1:] {
		b := blocks[0]
		if seen[b.kind] {
			continue
		}
		seen[b.kind] = true
		for _, f := range reflect.VisibleFields(b.kind) {
			name, what, _ := strings.Cut(f.Tag.Get("hcl"), ",")
			if what == "label" || name == "" {
				continue
			}
			path := b.path + name
			fields[path] = true
			if what != "block" {
				continue
			}
			kind := f.Type
			for kind.Kind() != reflect.Struct {
				kind = kind.Elem()
			}
			blocks = append(blocks, block{path + ".", kind})
		}
	}
	return fields
}

// statedDefaults returns each field that the tables of docs/app-file.md name, with the text of its default.
// A row has one default for all its fields, or one for each.
func statedDefaults(t *testing.T) map[string]string {
	t.Helper()
	page, err := os.ReadFile("../../../docs/app-file.md")
	if err != nil {
		t.Fatal(err)
	}
	stated := map[string]string{}
	field, part := regexp.MustCompile("`([a-z_.]+)[^`]*`"), regexp.MustCompile("(?:`[^`]*`|[^,`])+")
	for line := range strings.Lines(string(page)) {
		if !strings.HasPrefix(line, "| `") {
			continue
		}
		cells := strings.Split(line, "|")
		names, defaults := field.FindAllStringSubmatch(cells[1], -1), part.FindAllString(cells[2], -1)
		if len(defaults) != len(names) {
			defaults = slices.Repeat(cells[2:3], len(names))
		}
		for i, name := range names {
			if _, twice := stated[name[1]]; twice {
				t.Errorf("docs/app-file.md has two rows for %s", name[1])
			}
			stated[name[1]] = strings.TrimSpace(defaults[i])
		}
	}
	return stated
}

func TestManualNamesEveryFieldOfAppFile(t *testing.T) {
	known := fieldsOfAppFile()
	named := map[string]bool{"deploy.defaults": true} // it is only accepted
	for name := range statedDefaults(t) {
		if !known[name] {
			t.Errorf("docs/app-file.md has a field %s, and app files have none", name)
		}
		for ; name != ""; name = name[:max(0, strings.LastIndex(name, "."))] { // a block is named by its fields
			named[name] = true
		}
	}
	for name := range known {
		if !named[name] {
			t.Errorf("docs/app-file.md does not name %s", name)
		}
	}
}

// everyBlock has each block whose fields have defaults, and in them only what is required. Its labels are x and y.
const everyBlock = `app "a" {
  source { git = "https://git.example/a.git" }
  build { command = ["true"] }
  environment "x" {}
  deploy {
    process "x" {
      run    = ["./server"]
      switch = "proxy"
      health { http = "http://127.0.0.1:$PORT/" }
    }
    job "y" {
      schedule = "@daily"
      run      = ["true"]
    }
    container {}
    hooks {
      region { pre = ["true"] }
    }
    strategy {
      approval = true
      approvers {}
      metric "x" {
        query = "up{$machines}"
        max   = 1
      }
      freeze "x" {
        from = "01:00"
        to   = "02:00"
      }
    }
  }
}`

// onlyRequired has no block, and so shows the defaults of what everyBlock sets.
const onlyRequired = `app "a" {}`

// effectiveSettings returns an app's settings by their paths in a file, with the defaults that machines and servers apply later.
func effectiveSettings(t *testing.T, file string) map[string]any {
	t.Helper()
	apps, err := Parse("starling.hcl", []byte(file))
	if err != nil {
		t.Fatal(err)
	}
	d := &apps[0].Deploy
	signal, timeout := d.StopOrDefault()
	d.StopSignal, d.StopTimeout, d.Drain = signal, starling.Duration(timeout), starling.Duration(d.DrainOrDefault())
	d.Restart, d.Logs = new(d.RestartOrDefault()), new(d.LogsOrDefault())
	text, err := json.Marshal(apps[0])
	if err != nil {
		t.Fatal(err)
	}
	var tree any
	if err := json.Unmarshal(text, &tree); err != nil {
		t.Fatal(err)
	}
	settings := map[string]any{}
	flatten(settings, "", tree)
	for path, value := range maps.Clone(settings) {
		if field, ok := strings.CutPrefix(path, "deploy.process.health."); ok {
			settings["deploy.health."+field] = value
		}
	}
	job := d.Jobs["y"]
	maps.Copy(settings, map[string]any{
		"deploy.process.count":            len(d.Parts()),
		"deploy.job.timeout":              job.TimeoutOrDefault(),
		"deploy.proxy.max_request_mb":     starling.Proxy{BufferRequests: true}.BufferBytes() >> 20,
		"deploy.strategy.traffic.compare": d.ComparesRequests(),
		"deploy.stop_scope":               cmp.Or(d.StopScope, starling.StopAll),
		"deploy.job.time_zone":            cmp.Or(job.TimeZone, time.UTC.String()),
	})
	for _, f := range d.Strategy.Freeze {
		settings["deploy.strategy.freeze.zone"] = cmp.Or(f.Zone, time.UTC.String())
	}
	return settings
}

// flatten adds the values of a JSON tree to settings. Paths omit the labels of everyBlock.
func flatten(settings map[string]any, path string, tree any) {
	object, ok := tree.(map[string]any)
	if !ok {
		settings[path] = tree
	}
	for key, value := range object {
		if key == "x" || key == "y" {
			key = ""
		}
		flatten(settings, strings.Trim(path+"."+key, "."), value)
	}
}

// plainValue makes equal values equal texts, and all zero values empty.
func plainValue(value any) string {
	text := fmt.Sprint(value)
	if d, err := time.ParseDuration(text); err == nil {
		text = d.String()
	}
	if value == nil || text == "false" || text == "0s" {
		return ""
	}
	return text
}

// A default that is a value must be the one in effect. One in words, or "–", means that the field stays unset.
func TestManualStatesTheDefaultsOfAppFile(t *testing.T) {
	full, minimal := effectiveSettings(t, everyBlock), effectiveSettings(t, onlyRequired)
	for name, stated := range statedDefaults(t) {
		if name == "deploy.container.shm_mb" { // agent/driver/container has this default, and tests it
			continue
		}
		var want any
		if value, ok := strings.CutPrefix(stated, "`"); ok {
			if err := json.Unmarshal([]byte(strings.TrimSuffix(value, "`")), &want); err != nil {
				t.Errorf("%s: %s is not a value: %v", name, stated, err)
			}
		}
		got := full[name]
		if regexp.MustCompile(`\b` + name[strings.LastIndex(name, ".")+1:] + ` +[="]`).MatchString(everyBlock) {
			got = minimal[name]
		}
		if plainValue(got) != plainValue(want) {
			t.Errorf("docs/app-file.md says that the default of %s is %s, but it is %v", name, stated, got)
		}
	}
}
