package node

import (
	"bytes"
	"fmt"
	"path/filepath"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// keyringFile returns the path of the region's saved gossip keys. A process that is only a machine has none: it
// joins the region's pool only briefly, and would miss rotations.
func (s *settings) keyringFile() string {
	if s.onlyMachine {
		return ""
	}
	return filepath.Join(s.dataDir, "keyring.json")
}

// joinRegion opens the region's pool.
func (p *Process) joinRegion() error {
	key, err := p.cfg.gossip.readKey()
	if err != nil {
		return err
	}
	if p.pool, err = p.openRegion(key, p.ownRoles()...); err != nil {
		return err
	}
	p.configuredKey.Store(&key)
	if warning := p.keyWarning(); warning != "" {
		p.log.Warn(warning)
	}
	return nil
}

// rereadGossipKey reloads and announces the configured gossip key. The key file may have changed even if the agent
// file has not.
func (p *Process) rereadGossipKey(out *Reloaded) {
	key, err := p.live.Load().gossip.readKey()
	if err == nil {
		p.configuredKey.Store(&key)
		err = p.pool.SetConfigured(key)
	}
	if err != nil {
		out.Failed = append(out.Failed, err.Error())
	} else if warning := p.keyWarning(); warning != "" {
		out.Warnings = append(out.Warnings, warning)
	}
}

// keyWarning returns a warning if the configured gossip key is not the one in use. A member cannot switch keys on
// its own, because the others could not decrypt its messages.
func (p *Process) keyWarning() string {
	configured, inUse := *p.configuredKey.Load(), p.pool.OwnKeys()[0]
	if bytes.Equal(configured, inUse) {
		return ""
	}
	return fmt.Sprintf("the agent file specifies gossip key %s, but key %s is in use: put that key in the file, or change the region's key with "+
		"`starling operator gossip keyring install` and `use`; if the region changed it while this process was offline, delete %s and restart",
		starling.GossipKeyID(configured), starling.GossipKeyID(inUse), p.cfg.keyringFile())
}
