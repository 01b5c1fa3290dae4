package node

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestMissingInterfaceIsAUsageErrorOnlyAtTheFirstStart(t *testing.T) {
	conf := &Config{Name: "m", Region: "r1", DataDir: t.TempDir(), Advertise: "late0", Servers: []string{"127.0.0.1:1"}, Machine: &MachineBlock{Enabled: true}}
	if err := conf.Finish(); err != nil {
		t.Fatal(err)
	}
	for _, first := range []bool{true, false} {
		err := Run(t.Context(), conf, slog.New(slog.DiscardHandler), nil)
		if err == nil || !strings.Contains(err.Error(), "late0") || starling.IsInvalid(err) != first {
			t.Errorf("first start %t: %v", first, err)
		}
		unlock, err := LockDataDir(conf.DataDir)
		if err != nil {
			t.Fatal(err)
		}
		unlock()
	}
}
