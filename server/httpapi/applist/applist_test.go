package applist

import (
	"fmt"
	"math"
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestPage(t *testing.T) {
	apps := []starling.AppStatus{
		{Name: "a", Failed: &starling.DeploymentBrief{}},
		{Name: "b", Next: &starling.DeploymentBrief{Commit: &starling.Commit{Subject: "Fix Login"}}},
		{Name: "c", Next: &starling.DeploymentBrief{Paused: true, Artifact: starling.Digest{0xca, 0xfe}}},
		{Name: "x", Condition: starling.ConditionDown},
		{Name: "d", Condition: starling.ConditionAiling},
		{Name: "e", Condition: starling.ConditionHealthy, Census: &starling.AppCensus{}},
	}
	const all = " map[all:6 attention:1 deploying:1 failed:1 unhealthy:2 waiting:1]"
	for q, want := range map[Query]string{
		{Limit: 9}:                      "dxcbae" + all,
		{Limit: 2, Offset: 1}:           "xc" + all,
		{Limit: 2, Offset: math.MaxInt}: all,
		{Show: "attention"}:             "e" + all,
		{Show: "failed"}:                "a" + all,
		{Limit: 9, Search: "cafe"}:      "c map[all:1 attention:0 deploying:0 failed:0 unhealthy:0 waiting:1]",
		{Limit: 9, Search: " LOGIN"}:    "b map[all:1 attention:0 deploying:1 failed:0 unhealthy:0 waiting:0]",
	} {
		page, totals := q.Page(apps)
		got := ""
		for _, a := range page {
			got += a.Name
		}
		if got += fmt.Sprint(" ", totals); got != want || q.Check() != nil {
			t.Errorf("%+v: got %q, want %q", q, got, want)
		}
	}
	for _, q := range []Query{{Limit: -1}, {Limit: MaxLimit + 1}, {Limit: 1, Offset: -1}, {Limit: 1, Show: "some"}} {
		if err := q.Check(); !starling.IsInvalid(err) {
			t.Errorf("%+v: %v", q, err)
		}
	}
}
