package membership

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"testing"
	"time"

	metrics "github.com/hashicorp/go-metrics/compat"

	"github.com/starlingdeploy/starling/bench/rig/memnet"
	"github.com/starlingdeploy/starling/internal/testenv/bubble"
)

// virtualNetwork runs a test on virtual time.
func virtualNetwork(t *testing.T, test func(*testing.T, *memnet.Network)) {
	if _, err := metrics.NewGlobal(&metrics.Config{}, &metrics.BlackholeSink{}); err != nil { // another test's sink has channels
		t.Fatal(err)
	}
	bubble.Test(t, func(t *testing.T) {
		t.Cleanup(func() { time.Sleep(5 * time.Minute) }) // for streams to time out
		test(t, memnet.New(memnet.Config{BitsPerSecond: 1e8}))
	})
}

// onHost places a member on a new host with the address 10.0.0.n.
func onHost(network *memnet.Network, n byte, conf Config) Config {
	ip := netip.AddrFrom4([4]byte{10, 0, 0, n})
	conf.Bind, conf.Network = ip.String(), network.Boot(ip)
	return conf
}

// virtualCell runs a test on a cell with production timings.
func virtualCell(t *testing.T, size int, test func(t *testing.T, pools []*Pool, hosts []*memnet.Host)) {
	virtualNetwork(t, func(t *testing.T, network *memnet.Network) {
		pools, hosts := make([]*Pool, size), make([]*memnet.Host, size)
		for i := range pools {
			ip := netip.AddrFrom4([4]byte{10, 0, 0, byte(i + 1)})
			hosts[i] = network.Boot(ip)
			conf := cellConfig(fmt.Sprint("m", i), "10.0.0.1")
			conf.Profile, conf.Bind, conf.Network, conf.Logger = ProfileCell, ip.String(), hosts[i], slog.New(slog.DiscardHandler)
			pools[i] = start(t, conf)
		}
		time.Sleep(time.Minute)
		test(t, pools, hosts)
	})
}

// The partition heals before, while and after its sides declare each other dead.
func TestHealingPartitionFailsNoReachableMember(t *testing.T) {
	for _, lasts := range []time.Duration{7 * time.Second, 10 * time.Second, 20 * time.Second, 3 * time.Minute} {
		virtualCell(t, 12, func(t *testing.T, pools []*Pool, hosts []*memnet.Host) {
			for i, h := range hosts {
				h.SetSide(i % 2)
			}
			time.Sleep(lasts)
			if n := alive(pools[0]); lasts > time.Minute && n != len(pools)/2 {
				t.Errorf("%d members are alive during the partition", n)
			}
			for _, h := range hosts {
				h.SetSide(0)
			}
			for since := time.Duration(0); since < 30*time.Second; since += 100 * time.Millisecond {
				for i, p := range pools {
					for j := range pools {
						if (i%2 == j%2 || since >= 10*time.Second) && p.State(fmt.Sprint("m", j)) != StateAlive {
							t.Fatalf("%s after a partition of %s, m%d lists m%d as failed", since, lasts, i, j)
						}
					}
				}
				time.Sleep(100 * time.Millisecond)
			}
		})
	}
}

func TestPingIsAnsweredOnlyByTheNamedMember(t *testing.T) {
	virtualCell(t, 1, func(t *testing.T, pools []*Pool, hosts []*memnet.Host) {
		sockets, err := bind(hosts[0], net.IPv4(10, 0, 0, 1), 1, pools[0].logger)
		if err != nil {
			t.Fatal(err)
		}
		sockets.pacer.ring = pools[0].ring
		sockets.wantAcks.Store(true)
		for i, name := range []string{"former", "m0"} {
			err = errors.Join(err, sockets.ping(netip.MustParseAddrPort(pools[0].Addr()), name, firstPingSeq+uint32(i)))
		}
		time.Sleep(time.Second)
		if err := errors.Join(err, sockets.Shutdown()); err != nil || len(sockets.acks) != 1 || <-sockets.acks != firstPingSeq+1 {
			t.Errorf("wrong answers; error %v", err)
		}
	})
}

func TestMemberThatStopsAnsweringFailsAfterAll(t *testing.T) {
	v, began := newVerifier(), time.Now()
	v.accuse("m", netip.AddrPort{}, began)
	for since := time.Duration(0); since < time.Minute+verifyAgain+time.Second; since += verifyTick {
		ping, failed, _ := v.tick(began.Add(since))
		switch {
		case len(failed) > 0 && since < time.Minute:
			t.Fatalf("it failed after %s, while it answered", since)
		case len(failed) > 0:
			return
		case len(ping) > 0 && since < time.Minute:
			v.answer(ping[0].seq, began.Add(since))
		}
	}
	t.Error("it never failed")
}

func TestRotationStopsWithoutAMajority(t *testing.T) {
	virtualCell(t, 12, func(t *testing.T, pools []*Pool, hosts []*memnet.Host) {
		old := pools[0].OwnKeys()[0]
		hosts[0].SetSide(1)
		if err := pools[0].Rotate(t.Context(), bytes.Repeat([]byte{99}, 32)); err == nil || !bytes.Equal(pools[0].OwnKeys()[0], old) {
			t.Errorf("a member that reached nobody changed its key; error %v", err)
		}
	})
}

func TestMemberNoticesThatItIsIsolated(t *testing.T) {
	virtualCell(t, 4, func(t *testing.T, pools []*Pool, hosts []*memnet.Host) {
		for _, side := range []int{0, 1, 0} {
			hosts[0].SetSide(side)
			time.Sleep(20 * time.Second)
			if pools[0].Isolated() != (side == 1) || pools[1].Isolated() {
				t.Errorf("with m0 on side %d, isolated: m0 %t, m1 %t", side, pools[0].Isolated(), pools[1].Isolated())
			}
		}
	})
}

// A survivor reports to the servers only once it knows that the members ranked before it have failed.
func TestSoleSurvivorFindsAllFailures(t *testing.T) {
	for _, size := range []int{12, 4} {
		virtualCell(t, size, func(t *testing.T, pools []*Pool, hosts []*memnet.Host) {
			hosts[0].SetSide(1)
			began := time.Now()
			for alive(pools[0]) > 1 && time.Since(began) < 10*time.Minute {
				time.Sleep(100 * time.Millisecond)
			}
			if took := time.Since(began); took > 20*time.Second {
				t.Errorf("in a cell of %d, it took %s", size, took)
			}
			hosts[0].SetSide(0)
			if time.Sleep(5 * time.Second); alive(pools[0]) != size {
				t.Errorf("%d of %d members are back", alive(pools[0]), size)
			}
			if time.Sleep(3 * time.Minute); pools[0].sockets.wantAcks.Load() || alive(pools[0]) != size {
				t.Error("it still suspects members")
			}
		})
	}
}

// A rotation was cut short, and a restored region gives out the old key. The survivor can read a new member, but not the reverse.
func TestSoleSurvivorDoesNotWaitForAMemberThatCannotReadIt(t *testing.T) {
	virtualCell(t, 4, func(t *testing.T, pools []*Pool, hosts []*memnet.Host) {
		survivor, next := pools[0], bytes.Repeat([]byte{99}, 32)
		hosts[0].SetSide(1)
		if err := errors.Join(survivor.ring.AddKey(next), survivor.ring.UseKey(next)); err != nil {
			t.Fatal(err)
		}
		time.Sleep(45 * time.Second)
		conf := cellConfig("m1", survivor.Addr())
		conf.Profile, conf.Bind, conf.Network, conf.Logger = ProfileCell, "10.0.0.1:1", hosts[0], survivor.logger
		newcomer := start(t, conf)
		if time.Sleep(5 * time.Second); survivor.table.get("m1").addr.Port() != 1 || survivor.HasCompany() {
			t.Fatalf("the survivor lists %+v", survivor.table.get("m1"))
		}
		if err := survivor.Rotate(t.Context(), conf.Key); err != nil {
			t.Fatal(err)
		}
		if time.Sleep(30 * time.Second); alive(survivor) != 2 || alive(newcomer) != 2 {
			t.Errorf("with one key, they see %d and %d members", alive(survivor), alive(newcomer))
		}
	})
}
