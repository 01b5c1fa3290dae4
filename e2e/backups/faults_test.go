//go:build linux

package backups

import (
	"math/rand/v2"
	"slices"
	"strings"
	"time"
)

func (c *campaign) restartAnyServer() {
	h := pick(c, c.hosts)
	c.logf("restart the server of %s", h.name())
	c.kill(c.agents[h.etc("agent.hcl")])
	c.startAgent(h, h.etc("agent.hcl"))
	c.retry("agent", "reload", "--config", h.etc("agent.hcl")) // succeeds once the agent has started
	c.retry("operator", "autopilot", "health")
}

func (c *campaign) toggleCredentials() {
	if c.store.user != "" {
		c.store.removeUser()
		c.logf("credentials revoked")
		return
	}
	c.store.addUser()
	for _, h := range c.hosts {
		c.write(h.etc("object-store.credentials"), c.read("store.credentials"))
	}
	c.logf("credentials replaced")
}

func (c *campaign) repairStore() {
	c.store.ensureRunning()
	if c.store.user == "" {
		c.toggleCredentials()
	}
}

// expireObjects deletes a share of the objects of one kind, or of all kinds.
func (c *campaign) expireObjects() {
	kind, share := pick(c, []string{"/", "/chunks/", "/indexes/", "/snapshots/"}), pick(c, []float64{0.2, 0.5, 1})
	random := rand.New(rand.NewPCG(c.random.Uint64(), 0)) // the number of objects must not affect later steps
	keys := slices.DeleteFunc(strings.Fields(c.store.mc("find", bucket)), func(key string) bool {
		return !strings.Contains(key, kind) || random.Float64() >= share
	})
	if len(keys) > 0 {
		c.store.remove(keys)
		c.claimed, c.expiredAt = time.Time{}, time.Now()
	}
	c.logf("%d objects in %s expired", len(keys), kind)
}

// changeSealKey follows docs/certificates.md.
func (c *campaign) changeSealKey() {
	c.logf("change the seal key")
	old, next := strings.TrimSpace(c.read(c.hosts[0].etc("seal.key")))+"\n", c.cli("operator", "gossip", "keyring", "generate")
	c.distribute("seal.key", old+next)
	c.distribute("seal.key", next+old)
	c.retry("operator", "reseal")
	c.distribute("seal.key", next)
	c.finishKeyChange()
}

// changeGossipKey follows docs/certificates.md.
func (c *campaign) changeGossipKey() {
	c.logf("change the gossip key")
	c.write("old.key", c.read(c.hosts[0].etc("gossip.key")))
	c.write("new.key", c.cli("operator", "gossip", "keyring", "generate"))
	c.retry("operator", "gossip", "keyring", "install", "new.key")
	c.retry("operator", "gossip", "keyring", "use", "new.key")
	c.distribute("gossip.key", c.read("new.key"))
	c.retry("operator", "gossip", "keyring", "remove", "old.key")
	c.finishKeyChange()
}

// finishKeyChange omits save-keys half of the time.
func (c *campaign) finishKeyChange() {
	if c.random.IntN(2) == 0 {
		c.saveKeys()
		return
	}
	c.claimed, c.unsavedKeys = time.Time{}, true
}

func (c *campaign) saveKeys() {
	h := pick(c, c.hosts)
	c.cli("cluster", "save-keys", "offline", "--config", h.etc("agent.hcl"))
	c.unsavedKeys = false
	c.logf("keys saved on %s", h.name())
}
