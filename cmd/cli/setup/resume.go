package setup

import (
	"context"
	"fmt"
	"maps"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/enrol"
	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/internal/config/input"
	"github.com/starlingdeploy/starling/internal/host/hostaddr"
	"github.com/starlingdeploy/starling/pkg/starling"
)

const tokenCheckTimeout = 5 * time.Second

var nameLine = regexp.MustCompile(`(?m)^name +?= "(.*)"$`)

func errOtherCluster(r *record) error {
	return fmt.Errorf("%w: this host already belongs to region %s of a cluster; to start again, remove it as docs/install.md describes", starling.ErrConflict, r.Region)
}

// resume continues with a host that is set up.
func (h *Host) resume(ctx context.Context, r *record, same func(*record) error) error {
	if err := h.checkSameFlags(r); err != nil {
		return err
	}
	if err := same(r); err != nil {
		return err
	}
	if have, err := netip.ParseAddr(r.Address); err == nil && r.Flags["advertise"] == hostaddr.Auto && !hostaddr.Assigned(have) {
		if r.Address, err = h.address(nil); err != nil {
			return err
		}
	}
	if !h.NoStart {
		if _, err := RefreshUnits(ctx); err != nil {
			return err
		}
	}
	return h.start(ctx, r)
}

// checkSameFlags refuses a repetition whose flags differ from those that set the host up, since it would ignore them.
func (h *Host) checkSameFlags(r *record) error {
	have := map[string]string{"region": r.Region, "object-store": ""} // a stored record may have no flags
	config, _ := h.machinePaths(r)
	if !r.has(starling.RoleMachine) {
		config = h.etc(agentFile)
	}
	if text, err := input.ReadFile(config); err == nil && nameLine.Match(text) {
		have["name"] = string(nameLine.FindSubmatch(text)[1])
	}
	maps.Copy(have, r.Flags)
	for _, flag := range h.Given {
		if was, known := have[flag]; known && was != h.Flags[flag] {
			return fmt.Errorf("%w: this host was set up with --%s=%s, and nothing was changed: edit its files in %s, or remove it as docs/install.md describes",
				starling.ErrConflict, flag, was, h.etc(""))
		}
	}
	return nil
}

// checkSameToken refuses a token for other roles or another region. One that the servers no longer know is accepted.
func (h *Host) checkSameToken(ctx context.Context, r *record, t Token) error {
	if !h.trusts(t.join.CA) || t.regionKey != nil && (!r.Founder || r.OwnsCA) {
		return errOtherCluster(r)
	}
	if t.regionKey != nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, tokenCheckTimeout)
	defer cancel()
	seen, err := ask(ctx, h, t, func(ctx context.Context, c *rpc.Client) (rpc.ProbeResponse, error) {
		return rpc.RouteCheckHost.Call(ctx, c, rpc.ProbeRequest{Token: t.join.Text()})
	})
	sameRoles := slices.Equal(slices.Sorted(slices.Values(seen.Roles)), slices.Sorted(slices.Values(r.Roles)))
	if err == nil && (!sameRoles || seen.Region != "" && seen.Region != r.Region) {
		return fmt.Errorf("%w: this host is %v in region %s, but the token is for %v in %s; to change it, remove it as docs/install.md describes",
			starling.ErrConflict, r.Roles, r.Region, seen.Roles, seen.Region)
	}
	if err == nil && r.has(starling.RoleMachine) && h.enrolled(r) != nil { // the earlier token may have expired
		return writeFile(h.etc(joinTokenFile), []byte(t.join.Text()), 0o600, -1)
	}
	return nil
}

// enrolled fails until the host's machine has a certificate.
func (h *Host) enrolled(r *record) error {
	_, data := h.machinePaths(r)
	_, err := os.Stat(filepath.Join(data, enrol.CertFile))
	return err
}
