package agent

import (
	"errors"
	"fmt"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// enforceProvenance fails the goal if its artifact lacks the provenance that it demands. It comes before anything is fetched,
// run or taken over, once for each generation.
func (p *app) enforceProvenance() {
	g := p.rec.Goal
	if g.Deploy.Provenance == nil || p.wanted().IsZero() || p.failed() || p.attested == g.Generation {
		return
	}
	if err := p.checkProvenance(g); err != nil {
		p.log.Error("refusing a release because of its provenance", "generation", g.Generation.String(), "artifact", g.Artifact.Short(), "error", err)
		p.fail(fmt.Errorf("this machine refuses the provenance of artifact %s: %w", g.Artifact.Short(), err))
		return
	}
	p.attested = g.Generation
}

// checkProvenance accepts attestations signed under a retired CA or a revoked authority. Servers reject those for new
// releases, but an existing release must still be able to start on a new machine.
func (p *app) checkProvenance(g *starling.Goal) error {
	if p.a.conf.VerifyAttestation == nil {
		return errors.New("it cannot verify attestations")
	}
	a, err := p.a.conf.VerifyAttestation([]byte(g.Deploy.Attestation), g.Artifact)
	if err != nil {
		return err
	}
	return g.Deploy.Provenance.Check(g.App, a)
}
