package httpapi

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

func (b *backend) Endpoints(_ context.Context, app, region string, index uint64, wait time.Duration) (starling.EndpointList, error) {
	if _, ok := b.fsm.View().App(app); !ok {
		return starling.EndpointList{}, fmt.Errorf("app %s: %w", app, starling.ErrNotFound)
	}
	if index == 7 && wait != 0 {
		return starling.EndpointList{Index: 8, Silent: []string{"eu"}}, nil
	}
	return starling.EndpointList{Index: 7, List: []starling.Endpoint{
		{Machine: "m1", Address: "10.0.0.1", Port: 8080, Region: "us", Zone: "a", Health: starling.EndpointHealthy, Release: "d1"},
		{Machine: "m2", Address: "fd00::2", Port: 8080, Ports: map[string]int{"admin": 9090}, Region: "us", Health: starling.EndpointAiling, Release: "d1", Process: "api"},
	}}, nil
}

func TestEndpoints(t *testing.T) {
	b := newBackend("us")
	srv := serve(t, Config{Services: servicesOf(b)})
	if _, err := b.propose("ann", raftfsm.TypeAppApply, raftfsm.AppApply{App: starling.App{Name: "web", Home: "us"}}); err != nil {
		t.Fatal(err)
	}
	read := func(query string, into any) *http.Response {
		t.Helper()
		res, body := request(t, srv, http.MethodGet, "/v1/apps/web/endpoints"+query, "")
		if res.StatusCode != http.StatusOK || res.Header.Get("Content-Type") != "application/json" {
			t.Fatalf("%s: %s %s", query, res.Status, body)
		}
		if err := json.Unmarshal([]byte(body), into); err != nil {
			t.Fatal(err)
		}
		return res
	}
	var all []starling.Endpoint
	if res := read("", &all); res.Header.Get("X-Starling-Index") != "7" || len(all) != 2 || all[0].Port != 8080 || all[0].Machine != "m1" {
		t.Errorf("%v %+v", res.Header, all)
	}
	if read("?port=admin", &all); len(all) != 1 || all[0].Port != 9090 {
		t.Errorf("a port by name: %+v", all)
	}
	if read("?process=api", &all); len(all) != 1 || all[0].Machine != "m2" {
		t.Errorf("a process by name: %+v", all)
	}
	if res := read("?index=7&wait=5s", &all); res.Header.Get("X-Starling-Index") != "8" || res.Header.Get("X-Starling-Silent") != "eu" || len(all) != 0 {
		t.Errorf("%v %+v", res.Header, all)
	}
	var groups []targetGroup
	read("?format=http_sd", &groups)
	if len(groups) != 2 || groups[0].Targets[0] != "10.0.0.1:8080" || groups[1].Targets[0] != "[fd00::2]:8080" ||
		groups[0].Labels["__meta_starling_machine"] != "m1" || groups[1].Labels["__meta_starling_port_admin"] != "9090" || groups[1].Labels["__meta_starling_process"] != "api" {
		t.Errorf("%+v", groups)
	}
	for query, status := range map[string]int{"web/endpoints?format=xml": http.StatusBadRequest, "web/endpoints?wait=-1s": http.StatusBadRequest, "nope/endpoints": http.StatusNotFound} {
		if res, body := request(t, srv, http.MethodGet, "/v1/apps/"+query, ""); res.StatusCode != status {
			t.Errorf("%s: %s %s", query, res.Status, body)
		}
	}
}
