package httpapi

import "github.com/starlingdeploy/starling/pkg/starling"

// markCallersToken adds a warning to the change by which a restore drops the caller's token, which may be nil.
func markCallersToken(info *starling.SnapshotInfo, token *starling.Token) *starling.SnapshotInfo {
	for i, c := range info.Changes {
		if token != nil && c.Kind == "token" && c.Name == token.ID && c.Effect != starling.RestoreKept {
			info.Changes[i].Detail += "; this is the token that you are using: afterwards, use one from the snapshot, or run `starling acl reset` on a server"
		}
	}
	return info
}
