package agent

import (
	"fmt"
	"net"
	"os"
	"testing"

	"github.com/starlingdeploy/starling/agent/proc"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestAnyUserIsPassedAPrivilegedPort(t *testing.T) {
	program, open := openToAll(t)
	nobody, err := proc.LookUpUser("nobody")
	if err != nil {
		t.Skip(err)
	}
	r := newRegion(t)
	r.startCache()
	m := r.machine("m1", open, kept(t))
	m.dir = m.conf.DataDir
	for m.port = 1023 - os.Getpid()%400; ; m.port-- {
		if l, err := net.Listen("tcp", fmt.Sprint("127.0.0.1:", m.port)); err == nil && l.Close() == nil {
			break
		} else if m.port == 1 {
			t.Skip(err)
		}
	}
	r.leader.setGoal(goal(1, r.push(versionFiles("v1", "given")), running(t), func(g *starling.Goal) {
		g.Deploy.Run, g.Deploy.User = []string{program, "helper-serve"}, "nobody"
		g.Deploy.Switch, g.Deploy.Port, g.Deploy.ListenAddress = starling.SwitchSockets, m.port, "127.0.0.1"
		g.Deploy.Ports = map[string]int{"admin": 0} // the test app expects two sockets
	}))
	m.await(1, starling.MachineHealthy)
	if uid := runsAs(t, m.pid()); !m.serves("v1") || uid != nobody.Uid {
		t.Errorf("port %d is not served by user %d; the release runs as %d", m.port, nobody.Uid, uid)
	}
}
