package cell

import (
	"encoding/json"
	"fmt"
	"time"

	"github.com/starlingdeploy/starling/internal/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// feedContext is what a feed is signed in.
const feedContext = "starling/1 feed"

// Signer signs with a node's certificate; *pki.Credentials is one.
type Signer interface {
	SignText(context string, text []byte) []byte
	Chain() [][]byte
}

// Verifier tells who signed a text; *pki.Credentials is one.
type Verifier interface {
	VerifyText(context string, text, signature []byte, chain [][]byte, at time.Time) (starling.Identity, error)
}

// SignFeed returns an rpc.SignedFeed in JSON.
func SignFeed(feed *rpc.Feed, by Signer) (json.RawMessage, error) {
	payload, err := json.Marshal(feed)
	if err != nil {
		return nil, fmt.Errorf("sign feed: %w", err)
	}
	signed, err := rpc.SignedFeed{Payload: payload, Signature: by.SignText(feedContext, payload), Chain: by.Chain()}.Encode()
	if err != nil {
		return nil, fmt.Errorf("sign feed: %w", err)
	}
	return signed, nil
}

// OpenFeed returns what SignFeed was given, if a server of that region has signed it.
// ErrForbidden: nobody has who may. ErrCorrupt: it cannot be read.
func OpenFeed(signed json.RawMessage, region string, by Verifier, at time.Time) (*rpc.Feed, error) {
	return OpenNextFeed(new(rpc.FeedDecoder), signed, region, by, at)
}

// OpenNextFeed is OpenFeed for a series of feeds: it parses only the goals that the decoder has not seen.
func OpenNextFeed(decoder *rpc.FeedDecoder, signed json.RawMessage, region string, by Verifier, at time.Time) (*rpc.Feed, error) {
	s, err := rpc.DecodeSignedFeed(signed)
	if err != nil {
		return nil, fmt.Errorf("signed feed: %w: %w", starling.ErrCorrupt, err)
	}
	id, err := by.VerifyText(feedContext, s.Payload, s.Signature, s.Chain, at)
	if err != nil {
		return nil, fmt.Errorf("signed feed: %w", err)
	}
	if !id.Has(starling.RoleServer) || id.Region != region {
		return nil, fmt.Errorf("signed feed: %s is not allowed to send goals to machines in region %s: %w", id, region, starling.ErrForbidden)
	}
	feed, err := decoder.Decode(s.Payload)
	if err != nil {
		return nil, fmt.Errorf("signed feed: %w: %w", starling.ErrCorrupt, err)
	}
	if feed.Region != region {
		return nil, fmt.Errorf("signed feed: belongs to region %.80q: %w", feed.Region, starling.ErrForbidden)
	}
	return feed, nil
}
