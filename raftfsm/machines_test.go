package raftfsm

import (
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestAMachineRegistersAgainOnlyAfterAChange(t *testing.T) {
	for name, c := range map[string]struct {
		change     func(*MachineRegister)
		registered bool
	}{
		"none":    {func(*MachineRegister) {}, true},
		"zone":    {func(p *MachineRegister) { p.Zone = "b" }, false},
		"rack":    {func(p *MachineRegister) { p.Rack = "r2" }, false},
		"address": {func(p *MachineRegister) { p.Gossip = "h:2" }, false},
		"key":     {func(p *MachineRegister) { p.Key = digestOf("new") }, false},
		"tags":    {func(p *MachineRegister) { p.Tags = map[string]string{"role": "web"} }, false},
	} {
		d := newDriver(t)
		p := MachineRegister{Name: "m", Zone: "a", Rack: "r1", Gossip: "h:1", Max: 10}
		d.do(TypeMachineRegister, p)
		c.change(&p)
		_, registered := d.fsm.View().Registered(&p)
		wantEqual(t, name, registered, c.registered)
	}
}

func TestADrainingMachineIsEvictedWithoutAnEvent(t *testing.T) {
	d := newDriver(t)
	d.registerWithKey("m", "key")
	d.do(TypeMachineStanding, MachineStanding{Name: "m", Standing: starling.StandingDraining})
	evict, before := MachineStanding{Name: "m", Standing: starling.StandingDraining, Evict: true}, d.index
	d.do(TypeMachineStanding, evict)
	v := d.fsm.View()
	m, _ := v.Machine("m")
	wantEqual(t, "evicted", m.Evicted, true)
	wantEqual(t, "events", d.eventsSince(before), nil)
	d.do(TypeMachineStanding, evict)
	wantEqual(t, "a repetition changes nothing", d.fsm.View().SameRecords(v), true)
}
