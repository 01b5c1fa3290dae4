package raftfsm

import (
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestOnlyAJoinTokenOfOverAYearRaisesTheLevel(t *testing.T) {
	for life, want := range map[time.Duration]int{joinTokenLifeAt9: MinLevel, joinTokenLifeAt9 + time.Hour: LevelLongJoinToken, MaxJoinTokenLife: LevelLongJoinToken} {
		payload := JoinTokenCreate{Token: starling.JoinToken{ID: "jt1", Hash: starling.DigestOf(nil), MaxUses: 1, CreatedAt: epoch, ExpiresAt: epoch.Add(life)}}
		if cmd, err := NewCommand(TypeJoinTokenCreate, epoch, "", payload); err != nil || cmd.Needs() != want {
			t.Errorf("%s: level %d, %v", life, cmd.Needs(), err)
		}
		for _, level := range []int{MinLevel, LevelLongJoinToken} {
			d := newDriver(t)
			d.storedLevel = level
			if err := d.try(d.cmd(TypeJoinTokenCreate, payload))[0].Err; (err == nil) != (level >= want) {
				t.Errorf("%s at level %d: %v", life, level, err)
			}
		}
	}
}

func TestAJoinTokenExpiresInTheFutureWithin3660Days(t *testing.T) {
	const longest = 3660 * 24 * time.Hour
	for life, refused := range map[time.Duration]bool{0: true, 1: false, longest: false, longest + 1: true} {
		d := newDriver(t)
		now := d.clock.Add(time.Millisecond) // of the next command
		token := starling.JoinToken{ID: "jt", Hash: digestOf("secret"), MaxUses: 1, CreatedAt: now, ExpiresAt: now.Add(life)}
		wantEqual(t, life.String()+" is refused", starling.IsInvalid(d.attempt(TypeJoinTokenCreate, JoinTokenCreate{Token: token})), refused)
	}
}
