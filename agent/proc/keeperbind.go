package proc

import (
	"time"

	"github.com/starlingdeploy/starling/agent/sockets"
)

// A release that binds a shared port gets clients at once, unless the agent steers them elsewhere at that very address.
// So the keeper holds each such bind until the agent has prepared for it.

type pendingBind struct {
	binding sockets.Binding
	answer  chan []uint64 // capacity 1
}

// announceBind returns the agent's answer, or nothing if none comes in time.
func (k *releaseKeeper) announceBind(b sockets.Binding) []uint64 {
	bind := &pendingBind{b, make(chan []uint64, 1)}
	k.todo <- func() {
		k.bind = bind
		k.sendBind()
	}
	select {
	case ours := <-bind.answer:
		return ours
	case <-time.After(messageTimeout):
		return nil
	}
}

// sendBind sends the pending bind to the agent that started this keeper, once it has connected. A later agent has no
// switch in progress, so the bind is allowed at once.
func (k *releaseKeeper) sendBind() {
	switch {
	case k.bind == nil, k.agents == 0:
	case k.agents == 1 && k.agent != nil:
		k.send(keeperMessage{Binding: &k.bind.binding})
	default:
		k.allowBind(nil)
	}
}

func (k *releaseKeeper) allowBind(ours []uint64) {
	if k.bind != nil {
		k.bind.answer <- ours
		k.bind = nil
	}
}

func (l *keeperLink) answerBind(b sockets.Binding) {
	ours := []uint64{}
	if l.beforeBind != nil {
		ours = append(ours, l.beforeBind(b)...)
	}
	_ = writeLine(l.conn, keeperRequest{Bind: &ours}) // follow notices a keeper that is gone
}
