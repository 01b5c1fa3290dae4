// Package appio reaches running apps on their machines: their output, one-off commands, and their endpoints.
//
//   - service.go: the Service, and the leader's Term. appmachines.go: finding an app's machines and calling them.
//   - output.go, outputmask.go: reading output, with secrets masked. run.go: commands beside an app.
//   - written.go: files that an app has written beside its code.
//   - serving.go: an app's endpoints in this region, as cells report them. endpoints.go: those of all regions.
//   - handover.go: what the next leader needs for the ingress. Run's goroutine copies it.
//
// A reader of output has one goroutine for each machine that it follows; they end with it.
package appio
