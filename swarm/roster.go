package swarm

import "slices"

// roster caches the neighbours that follow from a list of members. Downloads that were given the same slice share one.
type roster struct {
	current    bool
	avoided    []string // left out when neighbours was computed
	neighbours []string
}

func (p *Peer) setMembers(d *download, members []Member) {
	shared := slices.IndexFunc(p.downloads, func(o *download) bool {
		return len(members) > 0 && len(o.members) == len(members) && &o.members[0] == &members[0]
	})
	switch {
	case shared < 0:
		d.roster = &roster{}
	case p.downloads[shared].roster == d.roster: // the caller may have reused the slice
		d.roster.current = false
	default:
		d.roster = p.downloads[shared].roster
	}
	d.members = members
	d.redeal(p.cfg.Self)
	p.rewire = true
}

// neighboursWithout returns the neighbours of self among the members that are not avoided.
func (d *download) neighboursWithout(self string, avoided []string) []string {
	r := d.roster
	if r == nil || d.onTrees {
		return nil
	}
	if !r.current || !slices.Equal(r.avoided, avoided) {
		me := Member{Name: self}
		if i := slices.IndexFunc(d.members, func(m Member) bool { return m.Name == self }); i >= 0 {
			me = d.members[i]
		}
		r.current, r.avoided = true, avoided
		r.neighbours = neighbours(me, d.members, func(name string) bool { return slices.Contains(avoided, name) })
	}
	return r.neighbours
}
