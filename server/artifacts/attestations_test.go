package artifacts

import (
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestPastAuthoritiesVouchForNoNewRelease(t *testing.T) {
	app := &starling.App{Name: "shop", Deploy: starling.DeploySpec{Provenance: &starling.ProvenanceDemand{Required: true}}}
	for _, past := range []bool{false, true} {
		if err := Meets(app, &starling.Attestation{App: "shop", Signer: "eu/w", Past: past}); (err != nil) != past {
			t.Errorf("past %t: %v", past, err)
		}
	}
}
