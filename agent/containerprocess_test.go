package agent

import (
	"fmt"
	"os"
	"testing"

	"github.com/starlingdeploy/starling/agent/internal/testapp"
	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/internal/testenv/testimage"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestEveryStopSignalReachesAContainersProgram(t *testing.T) {
	testenv.Heavy(t)
	for _, runtime := range []string{"runc", "crun"} {
		for _, noInit := range []bool{false, true} {
			t.Run(fmt.Sprint(runtime, " no_init=", noInit), func(t *testing.T) {
				t.Parallel()
				r := newRegion(t)
				r.startCache()
				m, previous := withRuntime(runtime)(t, r), ""
				for _, s := range [][2]string{{"SIGWINCH", "28"}, {"URG", "23"}, {"SIGCHLD", "17"}, {"SIGRTMIN", "34"}, {"SIGRTMAX-1", "63"}, {"15", "15"}} {
					files := helperImage(t, s[0], "ok", func(img *testimage.Image) { img.Config.StopSignal = s[0] })
					// Go programs such as runc send themselves SIGURG, so one may arrive while the container starts.
					text := fmt.Sprintf(`cd $STARLING_DATA_DIR; trap 'if [ -e armed%[1]s ]; then printf %[1]s > stopped; exit; fi' %[1]s
						sleep 1000 & printf %[1]s > ready; until wait; do :; done`, s[1])
					m.deploy(files, starling.MachineHealthy, script(text), func(g *starling.Goal) {
						g.Deploy.Container.NoInit, g.Deploy.StopTimeout = noInit, testapp.Dur(starling.MaxStopTimeout)
					})
					m.awaitData("stopped", previous)
					m.awaitData("ready", s[1])
					if err := os.WriteFile(m.app("data", "armed"+s[1]), nil, 0o644); err != nil {
						t.Fatal(err)
					}
					previous = s[1]
				}
			})
		}
	}
}

func TestAContainersProgramHasAFixedPIDItsSecretsAndItsSharedMemory(t *testing.T) {
	testenv.Heavy(t)
	m := containerMachine(t)
	files := helperImage(t, "v1", "ok", func(img *testimage.Image) {
		img.Layers = append(img.Layers, testimage.Programs(t, map[string]string{"stat": "stat"}))
	})
	for user, secret := range map[string]string{"app": "70:71:400", "root": "0:0:444"} {
		m.deploy(files, starling.MachineHealthy, script(`key=$STARLING_SECRETS_DIR/KEY; cd /proc/1/task
			for id in *; do [ $id = 1 ] || [ $id -ge 32 -a $id -lt $$ ] || stray=$id; done
			echo $$ $stray $(stat -c %u:%g:%a $key) $(chown 70 $key && cat $key) $(($(stat -fc %b*%S /dev/shm) >> 20)) > $STARLING_DATA_DIR/$WHO
			exec sleep 1000`), func(g *starling.Goal) {
			d := &g.Deploy
			d.Container.User, d.Container.ShmMB, d.Env = user, 200, map[string]string{"WHO": user}
			d.SecretFiles, d.SecretVersions = []string{"KEY"}, map[string]uint64{"KEY": 1}
		})
		m.awaitData(user, "64 "+secret+" key-value 200\n")
	}
}
