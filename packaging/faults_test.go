package packaging

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"
)

// targets says which hosts a kind of fault hits.
type targets int

const (
	aHost targets = iota
	aServer
	allHosts
)

// faultKind is one kind of fault in a campaign. play returns when the fault is gone, with what it chose.
type faultKind struct {
	name      string
	hits      targets
	stopsApps bool // on the hosts that it hits; no other request may fail
	play      func(c *campaign, hosts []*host) string
}

var faultKinds = []faultKind{
	{"crash", allHosts, false, (*campaign).crash},
	{"killed-processes", aHost, true, func(_ *campaign, hosts []*host) string {
		hosts[0].run("pkill -KILL -f '^[^ ]*(starling|busybox)' || true")
		return ""
	}},
	{"reboot", aHost, true, func(_ *campaign, hosts []*host) string {
		hosts[0].shutDown()
		powerOn(hosts)
		return ""
	}},
	{"power-cut", allHosts, true, func(_ *campaign, hosts []*host) string {
		cutPower(hosts)
		powerOn(hosts)
		return ""
	}},
	{"late-network", aHost, true, func(c *campaign, hosts []*host) string {
		cutPower(hosts)
		hosts[0].powerOn()
		defer hosts[0].connect()
		return c.last()
	}},
	{"late-disk", aServer, true, (*campaign).lateDisk},
	{"late-name-server", allHosts, true, (*campaign).lateNameServer},
	{"link-down", aHost, true, func(c *campaign, hosts []*host) string {
		hosts[0].run("ip link set eth0 down")
		defer hosts[0].run("ip link set eth0 up")
		return c.last()
	}},
	{"new-address", aServer, true, func(c *campaign, hosts []*host) string {
		cutPower(hosts)
		hosts[0].addr = c.newAddr()
		powerOn(hosts)
		return "to " + hosts[0].addr
	}},
	{"new-address-while-running", aHost, true, func(c *campaign, hosts []*host) string {
		hosts[0].addr = c.newAddr()
		hosts[0].run("ip address flush dev eth0; ip address add " + hosts[0].addr + "/24 dev eth0")
		return "to " + hosts[0].addr
	}},
	{"clock-step", aHost, false, func(c *campaign, hosts []*host) string {
		offset := c.clockOffset()
		defer hosts[0].stepClock(offset)()
		return fmt.Sprint("by ", offset, " ", c.last())
	}},
	{"boot-with-wrong-clock", aHost, true, func(c *campaign, hosts []*host) string {
		offset := c.clockOffset()
		cutPower(hosts)
		defer hosts[0].stepClock(offset)()
		powerOn(hosts)
		return fmt.Sprint("by ", offset, " ", c.last())
	}},
	{"full-disk", aHost, false, func(c *campaign, hosts []*host) string {
		defer hosts[0].fillDisk()()
		c.own.await("date | starling secret set page TICK") // so that servers must write; a full leader refuses once
		sh(c.t, `nsenter --target $1 --all --root systemctl kill --kill-whom=main --signal=KILL 'starling*.service'`, hosts[0].pid)
		return c.last()
	}},
	{"replaced-host", aHost, true, (*campaign).replace},
	{"removed-host", aServer, true, (*campaign).remove},
}

func cutPower(hosts []*host) {
	for _, h := range hosts {
		h.cutPower()
	}
}

func powerOn(hosts []*host) {
	for _, h := range hosts {
		h.powerOn()
		h.connect()
	}
}

func pick[T any](c *campaign, choices ...T) T { return choices[c.random.IntN(len(choices))] }

// last waits while a fault lasts.
func (c *campaign) last() string {
	d := time.Duration(5+c.random.IntN(21)) * time.Second
	time.Sleep(d)
	return fmt.Sprint("for ", d)
}

func (c *campaign) clockOffset() time.Duration {
	const day = 24 * time.Hour
	return pick(c, -20*365*day, -2*day, -time.Hour, time.Hour, 40*day, 400*day, 20*365*day)
}

// crash ends all agents as the Go runtime or the kernel would.
func (c *campaign) crash(hosts []*host) string {
	signal := pick(c, "QUIT", "SEGV", "ABRT", "BUS", "ILL")
	for _, h := range hosts {
		h.run(`for pid in $(systemctl show --value --property MainPID 'starling*.service'); do
			kill -` + signal + ` $pid; while [ -e /proc/$pid ]; do sleep 0.1; done; done`)
	}
	return "by SIG" + signal
}

// replace destroys a host, and sets up another under its name.
func (c *campaign) replace(hosts []*host) string {
	dead := hosts[0]
	dead.cutPower()
	next := c.newHost(dead.name)
	c.hosts[slices.Index(c.hosts, dead)] = next
	var out string
	eventually(c.t, func() (err error) { // until gossip has noticed
		out, err = c.own.try(c.doc.block("--replace", "h3", dead.name))
		return err
	})
	next.run("./" + regexp.MustCompile(`starling cluster join .*`).FindString(out))
	return "at " + next.addr
}

// remove takes a host out as the manual says, with a reboot halfway, and lets it join again.
func (c *campaign) remove(hosts []*host) string {
	h := hosts[0]
	c.own.run(c.doc.block("node drain", "h3", h.name, "10.0.0.4", h.addr))
	h.shutDown()
	powerOn(hosts)
	h.await("systemctl is-failed starling; journalctl --unit starling", "was removed from its region")
	if peers := c.own.run("starling operator raft list-peers"); strings.Contains(peers, h.name+"-server") {
		c.t.Errorf("%s was removed, but the peers are:\n%s", h.name, peers)
	}
	h.run("! umount /var/lib/starling || rm -r /disk /etc/fstab") // of lateDisk
	h.run("(" + c.doc.block("systemctl disable") + ")")
	c.own.run(c.doc.block("node remove", "h3", h.name))
	h.run("./" + joinCommand.FindString(c.own.run("starling cluster token --role server,cache,worker,machine")))
	return ""
}

// lateDisk boots a server whose data directory fails to mount, and mounts it later.
func (c *campaign) lateDisk(hosts []*host) string {
	h := hosts[0]
	h.run(`systemctl stop starling; umount /var/lib/starling || { mv /var/lib/starling /disk; mkdir /var/lib/starling; }
		echo "none /var/lib/starling latefs nofail 0 0" >/etc/fstab`)
	cutPower(hosts)
	powerOn(hosts)
	lasted := c.last()
	if files := h.run("ls -A /var/lib/starling"); files != "" {
		c.t.Errorf("%s has written to the mount point: %s", h.name, files)
	}
	h.run(`mount --bind /disk /var/lib/starling; echo "/disk /var/lib/starling none bind 0 0" >/etc/fstab`)
	return lasted
}
