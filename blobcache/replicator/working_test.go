package replicator

import (
	"testing"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestWholeBacklogIsCopiedToANewCache(t *testing.T) {
	region := newWorld(t, false).region("eu", 2)
	var wants []rpc.Want
	manifests := map[starling.Digest]*starling.Manifest{}
	for i := range 3 * maxAdmitted {
		artifact, m := region.release(t, 2*i, 2, nil)
		wants, manifests[artifact] = append(wants, rpc.Want{Artifact: artifact}), m
	}
	awaitAll := func() {
		for artifact, m := range manifests {
			region.awaitComplete(t, artifact)
			region.checkPlaced(t, m)
		}
	}
	region.want(wants...)
	awaitAll()
	region.add("eu-2")
	awaitAll()
}
