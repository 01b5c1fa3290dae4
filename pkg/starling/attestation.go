package starling

import (
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/starlingdeploy/starling/internal/base/lazyregexp"
)

// Bounds of provenance.
const (
	MaxAttestationBytes = 128 << 10 // of a signed statement, and of all that are kept with one artifact
	MaxDemandNames      = 64        // in each list of a ProvenanceDemand
)

// Attestation is a worker's signed provenance statement for one build, with the fields extracted during verification.
type Attestation struct {
	Envelope   string    `json:"envelope"` // DSSE, around an in-toto statement with SLSA provenance v1
	Artifact   Digest    `json:"artifact"`
	App        string    `json:"app"`
	SHA        string    `json:"sha"`
	Deployment string    `json:"deployment"`
	Signer     string    `json:"signer"` // region/name
	SignedAt   time.Time `json:"signed_at"`
	// Past is true if the signer's CA has since been retired, or its issuing authority revoked.
	Past bool `json:"past,omitempty"`
	// BaseImages is Provenance.BaseImages, separated by spaces.
	BaseImages string `json:"-"`
	// Engine is Provenance.Engine.
	Engine string `json:"-"`
	// Tags is internalParameters.tags of the statement.
	Tags string `json:"-"`
}

// ProvenanceDemand restricts an app to artifacts whose build provenance a worker has signed.
type ProvenanceDemand struct {
	Required bool     `json:"required"`            // always true, so that plans show the requirement even if both lists are empty
	Signers  []string `json:"signers,omitempty"`   // workers as region/name, in which * is any text; empty: all
	BuiltFor []string `json:"built_for,omitempty"` // other apps whose builds are accepted too
}

var signerRE = lazyregexp.New(`^[a-z0-9*-]{1,63}/[a-z0-9*-]{1,63}$`)

func (p *ProvenanceDemand) validate() error {
	switch {
	case p == nil:
		return nil
	case !p.Required:
		return Invalidf("deploy.provenance.required", "must be true: set it, or remove provenance entirely")
	case len(p.Signers) > MaxDemandNames || len(p.BuiltFor) > MaxDemandNames:
		return Invalidf("deploy.provenance", "a list exceeds the limit of %d names: use * to match several signers", MaxDemandNames)
	}
	for _, s := range p.Signers {
		if !signerRE().MatchString(s) {
			return Invalidf("deploy.provenance.signers", "%.80q: want a worker's region and name, such as us-east/builder-1 or */builder-*", s)
		}
	}
	for _, app := range p.BuiltFor {
		if err := CheckName("deploy.provenance.built_for", app); err != nil {
			return err
		}
	}
	return nil
}

// NamesSigners reports whether p restricts which workers may sign. p may be nil.
func (p *ProvenanceDemand) NamesSigners() bool { return p != nil && len(p.Signers) > 0 }

// Accepts reports whether p accepts statements signed by a worker, given as region/name. p may be nil.
func (p *ProvenanceDemand) Accepts(signer string) bool {
	return !p.NamesSigners() || slices.ContainsFunc(p.Signers, func(pattern string) bool {
		ok, err := path.Match(pattern, signer)
		return ok && err == nil
	})
}

// Check returns an error if the verified statement a does not meet the app's requirement.
func (p *ProvenanceDemand) Check(app string, a *Attestation) error {
	switch {
	case a.App != app && !slices.Contains(p.BuiltFor, a.App):
		return fmt.Errorf("it was built for app %s, which is not listed in deploy.provenance.built_for", a.App)
	case !p.Accepts(a.Signer):
		return fmt.Errorf("it was signed by %s, but deploy.provenance.signers only allows %s", a.Signer, strings.Join(p.Signers, ", "))
	}
	return nil
}

// MayBeBuiltBy reports whether the app accepts what a worker of its home builds. slot is the worker's name, a slash and a number.
func (d *Deployment) MayBeBuiltBy(slot string) bool {
	name, _, _ := strings.Cut(slot, "/")
	return d.Spec.Deploy.Provenance.Accepts(d.Home + "/" + name)
}
