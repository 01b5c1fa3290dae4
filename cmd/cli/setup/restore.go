package setup

import (
	"context"
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/internal/config/input"
	"github.com/starlingdeploy/starling/node/upgrade"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/pki"
	"github.com/starlingdeploy/starling/raftfsm"
)

// maxSealKeys is the limit of a server's seal_key_file.
const maxSealKeys = 16

// Restore describes how a region is brought back after all its servers are lost.
type Restore struct {
	Dir           string // the offline folder
	CA            *pki.CA
	Backup        raftfsm.Backup
	Source        starling.Digest // of the files that Backup was read from
	StoredKey     string          // of the snapshot in the object store; empty: it is a file
	DryRun, Force bool
	// Risks lists unreadable secrets and orphaned machines; see node.RestoreRisks.
	Risks func(ctx context.Context, state raftfsm.View, as *pki.Credentials, bind, addr string, keys []string) ([]starling.RestoreChange, uint64, error)
	// Identify returns the verified identity of the agent at a QUIC address.
	Identify func(ctx context.Context, as *pki.Credentials, bind, addr string) (starling.Identity, error)
	// CheckStore checks the backup in the object store. It is nil without a store.
	CheckStore func(context.Context) StoreActivity
	// Print shows the effects before anything is written.
	Print func([]starling.RestoreChange) error
}

// Restore makes this host the first server of a region, with the state of a snapshot.
func (h *Host) Restore(ctx context.Context, r Restore, roles []starling.Role) error {
	if err := checkFirstRoles(roles); err != nil {
		return err
	}
	if err := h.tryStoreForRestore(ctx, r); err != nil {
		return err
	}
	makePlan := func() (*plan, error) { return h.planRestore(ctx, r, roles) }
	if !r.DryRun {
		return h.run(ctx, func(have *record) error {
			if !have.Restored {
				return errOtherCluster(have)
			}
			if have.RestoredFrom != r.Source {
				return starling.Advise(fmt.Errorf("%w: this host was restored from another snapshot or feed, and nothing was changed", starling.ErrConflict),
					"run `starling operator snapshot restore FILE`; that removes the token in operator.env, so follow it with `starling acl reset`")
			}
			return h.checkSameKeys(r.Dir, have.Region)
		}, makePlan)
	}
	if err := h.checkSettings(); err != nil {
		return err
	}
	if have, err := h.readRecord(); err != nil {
		return err
	} else if have != nil && have.isMember() {
		return starling.Advise(errOtherCluster(have), "rehearse the restore on a host that is not set up")
	}
	if _, err := makePlan(); err != nil {
		return err
	}
	_, err := fmt.Fprintln(h.Out, "dry run: nothing was changed")
	return err
}

// checkSameKeys refuses to repeat a restore with a seal key that the first one lacked, because it would be ignored.
func (h *Host) checkSameKeys(dir, region string) error {
	given, givenErr := readKeys(filepath.Join(dir, sealKeysFile(region)))
	have, haveErr := readKeys(h.etc("seal.key"))
	if err := errors.Join(givenErr, haveErr); err != nil || len(given) == 0 || slices.Contains(have, given[0]) {
		return err
	}
	return fmt.Errorf("%w: this host is restored already, without the keys in %s: append them to %s on every server", starling.ErrConflict, sealKeysFile(region), h.etc("seal.key"))
}

func (h *Host) planRestore(ctx context.Context, r Restore, roles []starling.Role) (*plan, error) {
	address, err := h.address(nil)
	if err != nil {
		return nil, err
	}
	p := &plan{Roles: roles, Address: address, OwnsCA: true, Restored: true, RestoredFrom: r.Source, RestoredKey: r.StoredKey}
	if err := h.preflight(ctx, &p.record, nil); err != nil {
		return nil, err
	}
	info, err := r.Backup.Summary()
	if err != nil {
		return nil, err
	}
	region, risks, keys, err := r.readKeys(info.Region)
	if err != nil {
		return nil, err
	}
	if p.nodeKey, err = pki.NewKey(); err != nil {
		return nil, err
	}
	if err := h.found(p, region); err != nil {
		return nil, err
	}
	p.offline = nil
	if len(risks) > 0 { // some keys are new
		p.offline = p.regionKeyFiles()
	}
	as, err := pki.Load(p.CA, p.Cert, p.nodeKey)
	if err != nil {
		return nil, err
	}
	identify := r.newProbe(ctx, as, h.Bind)
	nameTaken := h.findSurvivors(p, r.Backup.View, identify)
	if nameTaken != nil && !errors.Is(nameTaken, starling.ErrConflict) {
		return nil, nameTaken
	}
	unidentified, stillRunning := p.checkEarlierServers(r.Backup.View, identify)
	risks = append(risks, unidentified...)
	more, newest, err := r.Risks(ctx, r.Backup.View, as, h.Bind, hostPort(address, quicPort), keys)
	if err != nil {
		return nil, err
	}
	if i := slices.IndexFunc(more, func(c starling.RestoreChange) bool { return c.Kind == "server" }); i >= 0 && stillRunning == nil {
		stillRunning = fmt.Errorf("%w: region %s still has server %s, and %s: stop the region's earlier servers first", starling.ErrConflict, p.Region, more[i].Name, more[i].Detail)
	}
	state, changes, err := r.Backup.Refound(time.Now(), "cluster init", newest)
	if err != nil {
		return nil, err
	}
	p.state = &state
	risks = append(risks, slices.DeleteFunc(more, func(c starling.RestoreChange) bool { return c.Kind == "machines" && p.allLost(state, c.Name) })...)
	changes = append(changes, h.listAbsent(p, state, identify)...)
	if r.CheckStore != nil {
		lost, remaining := identify.separateLostCells(r.Backup.View, r.CheckStore(ctx), risks)
		changes, risks = append(changes, lost...), remaining
	}
	if err := errors.Join(r.Print(slices.Concat(changes, risks)), stillRunning, nameTaken); err != nil { // print the list even if the old servers still run, as in a rehearsal
		return nil, err
	}
	if len(risks) > 0 && !r.Force {
		return nil, r.refusal(risks)
	}
	return p, nil
}

func (r *Restore) refusal(risks []starling.RestoreChange) error {
	if !slices.ContainsFunc(risks, func(c starling.RestoreChange) bool { return !isOrphanedCell(c) }) {
		const text = "the listed machines may be orphaned, or the region may still run where this host cannot reach it"
		return starling.Advise(fmt.Errorf("%w: %s; nothing was changed", starling.ErrConflict, text),
			"no key is missing: check the network, and if all earlier servers are gone, confirm that with --force")
	}
	const text = "the restore would leave secrets unreadable or hosts orphaned, or may duplicate a server, as listed"
	return starling.Advise(fmt.Errorf("%w: %s; nothing was changed", starling.ErrConflict, text),
		"complete the folder %q if keys are missing, and check the network if hosts are listed; or accept this with --force", r.Dir)
}

// Keys returns the keys with which the restored server would decrypt secrets, and the risks caused by missing keys.
func (r *Restore) Keys() ([]string, []starling.RestoreChange, error) {
	_, risks, keys, err := r.readKeys(r.Backup.Region())
	return keys, risks, err
}

// readKeys returns the region's files from the offline folder, the risks caused by missing keys, and all keys for secrets.
func (r *Restore) readKeys(name string) (region newRegion, risks []starling.RestoreChange, keys []string, _ error) {
	region, regionErr := authorities(r.CA, name)
	gossip, gossipErr := readKeys(filepath.Join(r.Dir, gossipKeysFile(name)))
	seal, sealErr := readKeys(filepath.Join(r.Dir, sealKeysFile(name)))
	ca, caErr := input.ReadFile(filepath.Join(r.Dir, caFile))
	public, publicErr := upgradePublicKey(r.Dir)
	names, namesErr := readWords(filepath.Join(r.Dir, namesFile(name)))
	if err := errors.Join(regionErr, gossipErr, sealErr, caErr, publicErr, namesErr); err != nil {
		return region, nil, nil, err
	}
	region.Files.CA, region.Files.Upgrade, region.Files.Names = ca, public, names
	if len(gossip) == 0 {
		risks = append(risks, starling.RestoreChange{
			Effect: starling.RestoreUnknown, Kind: "key", Name: gossipKeysFile(name), Detail: "the file is missing: surviving caches and workers cannot rejoin, and machines may be orphaned",
		})
	} else {
		region.Files.GossipKey = []byte(gossip[0])
	}
	if d := r.Backup.Directory(); len(gossip) > 0 && d != nil && d.GossipKeyID != "" && !slices.ContainsFunc(gossip, hasKeyID(d.GossipKeyID)) {
		risks = append(risks, starling.RestoreChange{
			Effect: starling.RestoreUnknown, Kind: "key", Name: gossipKeysFile(name),
			Detail: "it lacks key " + d.GossipKeyID + ", which the region used: surviving caches and workers cannot rejoin, machines may be orphaned, and earlier servers that return would not stop",
		})
	}
	keys = slices.Concat(seal, gossip) // a gossip key seals secrets where there is no seal key
	if len(seal) > 0 || len(gossip) > 1 {
		keys = keys[:min(len(keys), maxSealKeys)]
		region.Files.SealKeys = lines(slices.DeleteFunc(slices.Clone(keys), func(key string) bool { return len(seal) > 0 && key == string(region.Files.GossipKey) }))
	} else if len(gossip) > 0 {
		region.Files.SealKeys = lines(gossip)
	}
	return region, risks, keys, nil
}

func hasKeyID(id string) func(string) bool {
	return func(text string) bool {
		key, err := base64.StdEncoding.DecodeString(text)
		return err == nil && starling.GossipKeyID(key) == id
	}
}

// upgradePublicKey derives the public upgrade key from the private key in dir. If that is missing it returns nil,
// and the host takes no part in self-upgrades.
func upgradePublicKey(dir string) ([]byte, error) {
	text, err := input.ReadFile(filepath.Join(dir, UpgradeKeyFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	private, err := upgrade.ParsePrivateKey(text)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", UpgradeKeyFile, err)
	}
	der, err := x509.MarshalPKIXPublicKey(private.Public())
	return pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: der}), err
}
