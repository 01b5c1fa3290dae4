package blame

import (
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestDiagnose(t *testing.T) {
	full, readOnly, previous := Checks{Disk: starling.FaultDiskFull}, Checks{Disk: starling.FaultDiskReadOnly}, Checks{PreviousFails: true}
	for name, c := range map[string]struct {
		starts  []Checks
		failing Checks
		want    Finding
	}{
		"only the release fails":          {[]Checks{{}}, Checks{}, Finding{}},
		"full while staging":              {nil, full, Finding{Fault: full.Disk}},
		"full before the start":           {[]Checks{full}, full, Finding{Fault: full.Disk}},
		"full after the start":            {[]Checks{{}}, Checks{Disk: full.Disk, PreviousFails: true}, Finding{}},
		"a retry does not excuse that":    {[]Checks{{}, full}, full, Finding{}},
		"full on a broken machine":        {[]Checks{previous}, Checks{Disk: full.Disk, PreviousFails: true}, Finding{Fault: starling.FaultPreviousRelease}},
		"read-only after the start":       {[]Checks{{}}, readOnly, Finding{readOnly.Disk, true}},
		"previous fails before the start": {[]Checks{previous}, previous, Finding{Fault: starling.FaultPreviousRelease}},
		"previous fails after the start":  {[]Checks{{}, previous}, previous, Finding{starling.FaultPreviousRelease, true}},
	} {
		var h Starts
		for _, before := range c.starts {
			h.Started(before)
		}
		if got := h.Diagnose(c.failing, &starling.DeploySpec{}); got != c.want {
			t.Errorf("%s: %+v, want %+v", name, got, c.want)
		}
	}
}
