package agent

import "github.com/starlingdeploy/starling/pkg/starling"

func fixedPort(g *starling.Goal) { inContainer(g); g.Deploy.Container.Port = 80 }
