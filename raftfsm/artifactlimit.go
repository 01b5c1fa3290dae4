package raftfsm

// TypeArtifactLimitRaise names the command after which releases no longer count against MaxArtifactsPerRegion. Until then,
// a cluster whose releases use up that limit drops each unused record at once, including that of an artifact that was just pushed.
const TypeArtifactLimitRaise Type = "artifact.limit_raise"

// ArtifactLimitRaise is the payload of TypeArtifactLimitRaise.
type ArtifactLimitRaise struct{}

func (t *tx) artifactLimitRaise(*ArtifactLimitRaise) (Result, error) {
	t.meta.RaisedArtifactLimit = true
	return Result{}, nil
}

// NearsArtifactLimit reports whether releases may use three quarters of a limit that has not been raised.
func (v View) NearsArtifactLimit() bool {
	return !v.meta.RaisedArtifactLimit && v.table(tableReleases).Len() >= MaxArtifactsPerRegion*3/4
}

// excessArtifacts returns how many of a region's records are to be dropped.
func (t *tx) excessArtifacts(records int) int {
	excess := records - t.limits.artifacts
	if !t.meta.RaisedArtifactLimit {
		return excess
	}
	if excess -= t.table(tableReleases).Len(); excess <= 0 {
		return 0
	}
	return excess + t.limits.artifacts/20 // in batches, because the search passes all older records that are in use
}
