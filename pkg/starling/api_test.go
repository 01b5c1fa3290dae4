package starling

import (
	"errors"
	"strings"
	"testing"
)

func TestSubmissionValidate(t *testing.T) {
	sha := strings.Repeat("a", 40)
	artifact := DigestOf([]byte("v1"))
	for want, s := range map[string]Submission{
		"":                {App: "web", SHA: sha, Priority: MaxPriority, IdempotencyKey: strings.Repeat("k", MaxIdempotencyKeyBytes)},
		"app":             {App: "No", SHA: sha},
		"sha":             {App: "web"},
		"ref":             {App: "web", SHA: sha, Ref: "main"},
		"artifact":        {App: "web", Ref: "main", Artifact: artifact},
		"priority":        {App: "web", Artifact: artifact, Priority: -1},
		"idempotency_key": {App: "web", Artifact: artifact, IdempotencyKey: strings.Repeat("k", MaxIdempotencyKeyBytes+1)},
	} {
		err := s.Validate()
		var f *FieldError
		if want == "" && err != nil || want != "" && (!errors.As(err, &f) || f.Field != want) {
			t.Errorf("want %q refused: %v", want, err)
		}
	}
	for _, s := range []Submission{{App: "web", SHA: "abc"}, {App: "web", Ref: "-x"}} {
		if err := s.Validate(); !IsInvalid(err) {
			t.Errorf("%+v: %v", s, err)
		}
	}
	if err := (&Submission{App: "web", Ref: "refs/heads/main"}).Validate(); err != nil {
		t.Error(err)
	}
}

func TestGateOpen(t *testing.T) {
	for gate, least := range map[Gate]int{GateEach: 1, GateQuorum: 3, GateAllRegions: 4} {
		d := Deployment{Regions: make([]Placing, 4)}
		d.Spec.Deploy.Strategy.Gate = gate
		for placed := range 5 {
			if got := d.GateOpen(); got != (placed >= least) {
				t.Errorf("%s with %d of 4 regions: %t", gate, placed, got)
			}
			if placed < 4 {
				d.Regions[placed].Placed = true
			}
		}
	}
}
