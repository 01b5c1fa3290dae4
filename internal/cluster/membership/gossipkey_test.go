package membership

import (
	"bytes"
	"slices"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestWhatAGossipKeyOpens(t *testing.T) {
	t.Parallel()
	home := start(t, testConfig("home"))
	conf := testConfig("guest", home.Addr())
	conf.Node.Roles = []starling.Role{starling.RoleCache}
	guest := start(t, conf)
	awaitPool(t, guest, "it sees the members", func() bool { return alive(guest) == 2 })
	awaitPool(t, home, "its role is believed", func() bool {
		return slices.ContainsFunc(home.Members(), func(n starling.Node) bool { return n.Name == "guest" && n.Has(starling.RoleCache) })
	})
	for i, pair := range [][2]*Pool{{home, guest}, {guest, home}} {
		key := bytes.Repeat([]byte{byte(100 + i)}, 32)
		for began := time.Now(); ; {
			_, err := pair[0].InstallKey(key)
			if err == nil {
				break
			}
			if time.Since(began) > testenv.Patience(t, time.Minute) {
				t.Fatal(err)
			}
		}
		if !slices.ContainsFunc(pair[1].OwnKeys(), func(k []byte) bool { return bytes.Equal(k, key) }) {
			t.Errorf("key %d has not come to the other", i)
		}
	}
	if err := home.SetKey(bytes.Repeat([]byte{99}, 32)); err != nil || len(home.OwnKeys()) != 1 {
		t.Errorf("%d of three old keys outlive the new one: %v", len(home.OwnKeys())-1, err)
	}
}
