package servertest

import "github.com/starlingdeploy/starling/pkg/starling"

var (
	USServer  = Node("us", "s9", starling.RoleServer)
	USWorker  = Node("us", "w1", starling.RoleWorker)
	USCache   = Node("us", "c1", starling.RoleCache)
	USMachine = Node("us", "m0", starling.RoleMachine)
	EUServer  = Node("eu", "s1", starling.RoleServer)
	EUMachine = Node("eu", "m0", starling.RoleMachine)
	EUWorker  = Node("eu", "w1", starling.RoleWorker)
)

func Names(nodes []starling.Node) []string {
	var out []string
	for _, n := range nodes {
		out = append(out, n.Name)
	}
	return out
}
