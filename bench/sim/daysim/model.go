package daysim

import (
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// What a day assumes beside its description.
const (
	buildsFail = 50 // of 1,000: the command fails, somewhere in the middle
	workersDie = 3  // of 1,000 builds: the worker is lost in it
	workerAway = 3 * time.Minute

	regionCaches = 4
	chunkBytes   = 1 << 20
	newsTravels  = 500 * time.Millisecond // measured: a goal from the home to another region's machines

	// A machine restarts the app, waits for healthy_after, and reports.
	activateLeast = 6 * time.Second
	activateMost  = 15 * time.Second
	bake          = 30 * time.Second
	releasesBad   = 10 // of 1,000: machines do not become healthy with it
	machinesFail  = 2  // of 10,000 machines, for reasons of their own

	hotfixes = 15 // of 1,000 submissions: of the highest priority
)

// appOf is the app of one of many, all alike.
func appOf(name string) starling.App {
	a := starling.App{
		Name: name, Source: starling.SourceSpec{Git: "https://git.example/" + name + ".git"},
		Build: &starling.BuildSpec{Command: []string{"make"}},
	}
	s := &a.Deploy.Strategy
	s.Waves, s.Bake = []string{"1%", "10%", "100%"}, starling.Duration(bake)
	s.MaxFailed, s.AutoRevert = "0.5%", true
	a.Deploy.Run = []string{"./" + name}
	a.SetDefaults()
	return a
}
