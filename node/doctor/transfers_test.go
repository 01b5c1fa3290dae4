package doctor

import (
	"testing"
	"time"
)

func TestTransfersNameTheSettingsThatAreLeft(t *testing.T) {
	for transfers, want := range map[Transfers]string{
		{0, false, 1, 4}:           "",
		{time.Minute, false, 1, 1}: "set transport { tcp = true } on caches and machines and restart them, or give this host more cores or less other work",
		{time.Minute, true, 1, 4}:  "check that caches and other machines also have transport { tcp = true }, or raise limits.cores (now 1 of 4) if cores are idle",
	} {
		found, got := (&Network{Transfers: transfers}).Check(t.Context()), ""
		for _, f := range found.Problems() {
			got += f.Fix
		}
		if got != want || found.Failed() {
			t.Errorf("%+v: %+v", transfers, found)
		}
	}
}
