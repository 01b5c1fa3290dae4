package setup

import (
	"slices"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestRolesOfAHostThatGossipHasForgotten(t *testing.T) {
	at := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	all, machine := starling.Roles, []starling.Role{starling.RoleMachine}
	tokens := []*starling.JoinToken{
		{ID: "first", Name: "h1", CreatedAt: at.Add(-time.Second)},
		{ID: "init", Name: initTokenName, Roles: all, CreatedAt: at.Add(time.Second)},
		{ID: "web", CreatedAt: at},
	}
	for name, c := range map[string]struct {
		machine *starling.Machine
		want    []starling.Role
	}{
		"first host":                  {&starling.Machine{Name: "h1", Token: "first", EnrolledAt: at}, all},
		"token merely named after it": {&starling.Machine{Name: "h1", Token: "first", EnrolledAt: at.Add(-time.Hour)}, nil},
		"joined host":                 {&starling.Machine{Name: "h2", Token: "init"}, all},
		"joined again as a machine":   {&starling.Machine{Name: "h2", Token: "web"}, machine},
		"no machine":                  {nil, nil},
		"pruned token":                {&starling.Machine{Name: "h3", Token: "gone"}, nil},
	} {
		if got := rolesByToken(c.machine, tokens); !slices.Equal(got, c.want) {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}
