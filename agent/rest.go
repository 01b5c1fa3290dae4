package agent

import (
	"time"

	"github.com/starlingdeploy/starling/swarm"
)

// defaultRestAfter is from when this machine has all of an artifact, or was last asked for a link, until
// it gives up its links to those with whom it shares that.
const defaultRestAfter = time.Minute

// rest lets links go that nobody needs: each costs two packets every few seconds on either
// side, for as long as a goal stands, which may be months. A machine that has all of an artifact
// dials nobody for its sake, and leaves its swarm some time later. Who needs the machine
// dials it, which brings it back: see rouse.
func (f *swarmRunner) rest(now time.Time) {
	if len(f.downloads) == 0 {
		clear(f.targetLists)
	}
	for artifact, p := range f.parts {
		if p.queued {
			f.begin(p.rel, p.sel)
			continue
		}
		if p.resting {
			continue
		}
		held, total := f.brain.Progress(artifact)
		switch whole := held == total && f.downloads[artifact] == nil; {
		case !whole && !p.whole.IsZero(): // a chunk is lost
			p.whole, p.members = time.Time{}, nil
			f.tellMembers(artifact, p)
		case !whole:
		case p.whole.IsZero():
			p.whole, p.members = now, nil
			f.step(swarm.Members{Artifact: artifact})
		case now.Sub(p.whole) >= f.restAfter:
			f.leave(p)
		}
	}
}

// dropFrames gives back the space that a release takes beside its files.
func (f *swarmRunner) dropFrames(r *release) {
	if err := r.frames.drop(); err != nil {
		f.log.Warn("failed to remove compressed chunks", "artifact", r.artifact.Short(), "error", err)
	}
}

// leave stops taking part in the swarm of a complete artifact until a peer asks for it.
func (f *swarmRunner) leave(p *part) {
	p.resting = true
	f.dropFrames(p.rel)
	f.step(swarm.End{Artifact: p.rel.artifact})
}

// rouse takes part again in a swarm that this machine has left: somebody may need it.
func (f *swarmRunner) rouse(p *part) {
	artifact := p.rel.artifact
	if !p.resting || p.queued || !f.freeSlot(artifact) {
		return
	}
	u, _ := f.catalog.urgency(artifact)
	p.resting, p.whole = false, time.Now()
	f.step(swarm.Begin{Artifact: artifact, Chunks: p.rel.manifest.Chunks, Have: haveOf(p.rel), Priority: u.Priority, Seed: !p.rel.tree.Complete()})
}

// rouseAny ensures that the machine is in some swarm, because unused links are closed on leaving one.
// Others are rejoined when a peer names them, so a link's cost does not grow with the number of apps.
func (f *swarmRunner) rouseAny() {
	for _, p := range f.parts {
		if len(f.slots) > 0 {
			return
		}
		f.rouse(p)
	}
}
