package setup

import (
	"slices"
	"strings"
	"testing"

	"github.com/starlingdeploy/starling/packaging/units"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestCurrentUnitsAreListed(t *testing.T) {
	for _, unit := range [][]byte{units.Member, units.Machine} {
		if digest := starling.DigestOf(unit).Hex(); !slices.Contains(units.Digests, digest) {
			t.Errorf("add %s to units.Digests, or the next release cannot update this unit", digest)
		}
	}
}

func TestOnlyUneditedUnitsAreUpdated(t *testing.T) {
	const binary, config = "/usr/local/bin/starling", "/etc/starling/machine.hcl"
	have, next := renderUnit(units.Machine, binary, config), append(slices.Clone(units.Machine), "# a fix\n"...)
	if want, ok := currentUnit(have, next); !ok || want != have+"# a fix\n" {
		t.Errorf("%v:\n%s", ok, want)
	}
	for _, edited := range []string{strings.Replace(have, "RestartSec=2", "RestartSec=9", 1), string(units.Machine), ""} {
		if _, ok := currentUnit(edited, next); ok {
			t.Errorf("this would be replaced:\n%s", edited)
		}
	}
}
