package control

import (
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestARollbackEstimateCoversTheHealthWindow(t *testing.T) {
	d := &starling.DeploySpec{Health: &starling.Health{HealthyAfter: starling.Duration(3 * time.Second)}}
	for measured, want := range map[int64]int64{0: 0, 200: 3200, 3500: 3500} {
		if got, _ := WithHealthWindow(measured, "", d); got != want {
			t.Errorf("%d ms became %d, want %d", measured, got, want)
		}
	}
}
