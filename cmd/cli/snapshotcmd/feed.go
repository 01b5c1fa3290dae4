//go:build linux

package snapshotcmd

import (
	"crypto/x509"
	"fmt"
	"io"
	"os"
	"slices"
	"time"

	"github.com/starlingdeploy/starling/cmd/cli/keyfiles"
	"github.com/starlingdeploy/starling/internal/cluster/cell"
	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/pki"
	"github.com/starlingdeploy/starling/raftfsm"
)

// AddFeed verifies a machine's feed against the CA's certificate, and returns a temporary snapshot file of backup with the feed.
func AddFeed(backup raftfsm.Backup, feedFile, caFile string) (*os.File, error) {
	trust, err := keyfiles.LoadTrust(caFile)
	if err != nil {
		return nil, err
	}
	file, err := os.Open(feedFile)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	signed, err := io.ReadAll(io.LimitReader(file, rpc.MaxSavedFeedBytes))
	if err != nil {
		return nil, err
	}
	info, err := backup.Summary()
	if err != nil {
		return nil, err
	}
	feed, err := cell.OpenFeed(signed, info.Region, trustVerifier{trust}, time.Now())
	if err != nil {
		return nil, err
	}
	if feed.Index > info.Index { // an older one adds nothing
		if backup, err = backup.ApplyFeed(feed.Goals, feed.Revoked, slices.Concat(feed.Draining, feed.Cordoned), feed.Replaced...); err != nil {
			return nil, err
		}
	}
	return spool(backup.WriteSnapshot)
}

// trustVerifier is a cell.Verifier that needs only the CA file.
type trustVerifier struct{ trust *pki.Trust }

// VerifyText implements cell.Verifier.
func (v trustVerifier) VerifyText(context string, text, signature []byte, chain [][]byte, at time.Time) (starling.Identity, error) {
	if len(chain) > 0 { // the signer's certificate may have expired since the region was lost
		if leaf, err := x509.ParseCertificate(chain[0]); err == nil && at.After(leaf.NotAfter) {
			at = leaf.NotAfter
		}
	}
	id, current, err := v.trust.VerifyPastText(context, text, signature, chain, at)
	if err == nil && !current {
		err = fmt.Errorf("the signer's CA was retired or revoked: %w", starling.ErrForbidden)
	}
	return id, err
}
