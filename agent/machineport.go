package agent

import (
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/starlingdeploy/starling/agent/driver"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// portIdleAfter is how long an app may take to bind the machine's port before any new app can have it.
const portIdleAfter = 10 * time.Minute

// portUse is what is known about an app's need for the machine's env.PORT.
type portUse struct {
	named bool      // its spec refers to the port
	up    bool      // it has finished starting
	since time.Time // when it came up; set by note
}

var portReferenceRE = regexp.MustCompile(`\$\{?PORT\b`)

// namesPort reports whether the main process takes an assigned $PORT, and its spec refers to that.
func namesPort(d *starling.DeploySpec) bool {
	for _, p := range d.Parts() {
		if d := &p.Deploy; nameOf(&p, "") == "" && d.Supervised() && d.Port == 0 {
			texts := slices.AppendSeq(slices.Clone(d.Run), maps.Values(d.Env))
			if h := d.Health; h != nil {
				texts = append(append(texts, h.HTTP, h.TCP), h.Exec...)
			}
			return d.PassesSockets() || d.Switch == starling.SwitchProxy || slices.ContainsFunc(texts, portReferenceRE.MatchString)
		}
	}
	return false
}

// notePortUse tells the port book how the app uses $PORT.
func (p *app) notePortUse() {
	if p.a.ports.machine == 0 {
		return
	}
	use := portUse{named: p.state.WantsRelease() && namesPort(&p.state.Record().Goal.Deploy)}
	if p.now.svc != nil {
		now, _ := p.now.conditions().Status()
		use.up = now == driver.Up && !namesPort(&p.now.goal.Deploy)
	}
	p.a.ports.note(p.name, use)
}

// note does not take b.mu, which is held during disk writes.
func (b *portBook) note(app string, use portUse) {
	b.usesMu.Lock()
	defer b.usesMu.Unlock()
	if old := b.uses[app]; use.up && old.up {
		use.since = old.since
	} else if use.up {
		use.since = time.Now()
	}
	if use == (portUse{}) {
		delete(b.uses, app)
	} else {
		b.uses[app] = use
	}
}

func (b *portBook) currentUses() map[string]portUse {
	b.usesMu.Lock()
	defer b.usesMu.Unlock()
	return maps.Clone(b.uses)
}

// reservedForOther reports whether app does not name $PORT, while another app that has no port yet does.
func (b *portBook) reservedForOther(app string) bool {
	uses := b.currentUses()
	for other, use := range uses {
		if use.named && b.apps[other].Given[""] == 0 {
			return !uses[app].named
		}
	}
	return false
}

// showsUse reports whether a spec refers to the machine's port, by name or by number.
func (b *portBook) showsUse(d *starling.DeploySpec) bool {
	suffix := ":" + strconv.Itoa(b.machine)
	return namesPort(d) || slices.Contains(d.FixedPorts(), b.machine) ||
		d.Health != nil && (strings.Contains(d.Health.HTTP+"/", suffix+"/") || strings.HasSuffix(d.Health.TCP, suffix))
}

// noteListener reports whether the machine's port has a listener, and records that for the apps that the port is assigned to.
func (b *portBook) noteListener() bool {
	maps.DeleteFunc(b.listened, func(app string, _ bool) bool { return b.apps[app].Given[""] != b.machine })
	if !hasListener(strconv.Itoa(b.machine)) {
		return false
	}
	for app, booked := range b.apps {
		if booked.Given[""] == b.machine {
			b.listened[app] = true
		}
	}
	return true
}

// reclaim frees the machine's port for an app that needs one, if its holders run without naming it or listening on it.
// They get another port from their next activation on.
func (b *portBook) reclaim(app string, d *starling.DeploySpec) error {
	port, hasMain := wantedPorts(d)[""]
	needs := hasMain && port == 0 && b.apps[app].Given[""] == 0 || slices.Contains(d.FixedPorts(), b.machine)
	if b.machine == 0 || b.noteListener() || !needs {
		return nil
	}
	var holders []string
	uses, taken := b.currentUses(), map[int]string{}
	for other, booked := range b.apps {
		for _, port := range booked.all() {
			taken[port] = other
		}
		if other == app || !slices.Contains(booked.all(), b.machine) {
			continue
		}
		if use := uses[other]; use.named || !use.up || slices.Contains(booked.Asked, b.machine) || booked.Given[""] != b.machine {
			return nil
		}
		if b.listened[other] || !b.showsUse(d) && time.Since(uses[other].since) < portIdleAfter {
			return nil
		}
		holders = append(holders, other)
	}
	if len(holders) == 0 {
		return nil
	}
	all := maps.Clone(b.apps)
	for _, other := range holders {
		port, err := b.fromRange(other, "", taken)
		if err != nil {
			return err
		}
		given := maps.Clone(all[other].Given)
		given[""], taken[port] = port, other
		all[other] = bookedPorts{Given: given, Asked: all[other].Asked}
	}
	return b.save(all)
}

// releasePorts frees a stopped app's ports. One that will return keeps the machine's port. Otherwise the first app to start
// would get it, and with it this app's clients.
func (o *appOps) releasePorts(temporary bool) error {
	app := filepath.Base(string(o.dir))
	if temporary && o.ports.machine != 0 && o.ports.of(app, &starling.DeploySpec{})[""] == o.ports.machine {
		return nil
	}
	return o.ports.release(app)
}
