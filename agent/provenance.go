package agent

import (
	"errors"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// checkProvenance verifies a goal's attestation against its spec. It accepts one that was signed under a retired CA or a revoked
// authority. Servers reject those for new releases, but an existing release must still be able to start on a new machine.
func (a *Agent) checkProvenance(g *starling.Goal) error {
	if a.conf.VerifyAttestation == nil {
		return errors.New("it cannot verify attestations")
	}
	attestation, err := a.conf.VerifyAttestation([]byte(g.Deploy.Attestation), g.Artifact)
	if err != nil {
		return err
	}
	return g.Deploy.Provenance.Check(g.App, attestation)
}
