package setup

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/starlingdeploy/starling/packaging/units"
	"github.com/starlingdeploy/starling/pkg/starling"
)

var execStart = regexp.MustCompile(`(?m)^ExecStart=(\S+) agent --config=(\S+)$`)

// renderUnit returns a packaged unit with a host's paths.
func renderUnit(template []byte, binary, config string) string {
	return generatedHeader + strings.NewReplacer(packagedBinary, binary, ConfigDir+"/"+agentFile, config).Replace(string(template))
}

// currentUnit returns what this release would write in place of a unit. ok is false if an operator wrote or edited it.
func currentUnit(have string, template []byte) (want string, ok bool) {
	paths := execStart.FindStringSubmatch(have)
	body, generated := strings.CutPrefix(have, generatedHeader)
	if paths == nil || !generated {
		return "", false
	}
	original := strings.NewReplacer(paths[1], packagedBinary, paths[2], ConfigDir+"/"+agentFile).Replace(body)
	return renderUnit(template, paths[1], paths[2]), slices.Contains(units.Digests, starling.DigestOf([]byte(original)).Hex())
}

// outdatedUnits returns the new text of each unit that `starling cluster` wrote for an earlier release and nobody has edited.
func (h *Host) outdatedUnits() (map[string]string, error) {
	outdated := map[string]string{}
	for unit, template := range map[string][]byte{memberUnit: units.Member, machineUnit: units.Machine} {
		have, err := os.ReadFile(h.unitPath(unit))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
		if want, ok := currentUnit(string(have), template); ok && want != string(have) {
			outdated[unit] = want
		}
	}
	return outdated, nil
}

// UnitsOutdated reports whether RefreshUnits would update a unit on this host.
func UnitsOutdated() (bool, error) {
	outdated, err := new(Host).outdatedUnits()
	return len(outdated) > 0, err
}

// RefreshUnits updates this host's unedited units, and returns their names. It restarts nothing.
func RefreshUnits(ctx context.Context) (updated []string, _ error) {
	h := new(Host)
	outdated, err := h.outdatedUnits()
	if err != nil || len(outdated) == 0 {
		return nil, err
	}
	for unit, text := range outdated {
		if err := writeFile(h.unitPath(unit), []byte(text), 0o644, -1); err != nil {
			return nil, err
		}
		updated = append(updated, unit)
	}
	slices.Sort(updated)
	return updated, command(ctx, "systemctl", "daemon-reload")
}
