package node

import (
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"
)

func TestManualNamesWhatAReloadTakes(t *testing.T) {
	page, err := os.ReadFile("../docs/agent-file.md")
	if err != nil {
		t.Fatal(err)
	}
	_, table, _ := strings.Cut(string(page), "| taken while running |")
	table, _, _ = strings.Cut(table, "\n\n")
	for _, name := range fieldsOf("", reflect.TypeFor[Config]()) {
		block, _, _ := strings.Cut(name, ".")
		if strings.HasPrefix(name, signInBlock) {
			block = signInBlock
		}
		if told := strings.Contains(table, "`"+name+"`") || strings.Contains(table, "all of `"+block+"`"); told != isLive(name) {
			t.Errorf("%s: in the table %v, taken %v", name, told, isLive(name))
		}
	}
}

func TestRoleThatGoesKeepsItsSettings(t *testing.T) {
	before := Config{Machine: &MachineBlock{Enabled: true, Tags: map[string]string{"role": "web"}}, Ports: &Ports{HTTP: new(1)}}
	after := Config{LogLevel: "warn", Ports: &Ports{HTTP: new(1), QUIC: new(0)}}
	live, restart := before.fields().changes(after.fields())
	if !slices.Equal(live, []string{"log_level"}) || !slices.Equal(restart, []string{"machine.enabled", "machine.tags", "ports.quic"}) {
		t.Errorf("live %v, restart %v", live, restart)
	}
}

func TestFinishedBootstrapNeedsNoRestart(t *testing.T) {
	before, after := Config{Server: &ServerBlock{Enabled: true, BootstrapExpect: 1}}, Config{Server: &ServerBlock{Enabled: true}}
	if _, restart := before.fields().changes(after.fields()); len(restart) > 0 {
		t.Errorf("needs a restart: %v", restart)
	}
}
