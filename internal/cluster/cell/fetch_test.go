package cell

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// feedLink connects a member to one source of feeds, and counts the bytes of the responses.
type feedLink struct {
	Peers
	source *Member
	old    bool // one side is of a release without changes
	bytes  int
}

func (l *feedLink) Feed(ctx context.Context, _ starling.Node, have rpc.FeedCursor) (rpc.CellFeedResponse, error) {
	have.Changes = have.Changes && !l.old
	id := &starling.Identity{Name: "m1", Roles: []starling.Role{starling.RoleMachine}}
	r, err := (&rpc.Client{HTTP: &http.Client{Transport: inProcess{l.source.Handler(), id}}}).CellFeed(ctx, have)
	text, encodeErr := json.Marshal(r)
	l.bytes += len(text)
	return r, errors.Join(err, encodeErr)
}

// feedServer presents a feedLink as a server.
type feedServer struct {
	Servers
	link *feedLink
}

func (s feedServer) Feed(ctx context.Context, _ string, have rpc.FeedCursor, _ time.Duration) (rpc.FeedResponse, error) {
	r, err := s.link.Feed(ctx, starling.Node{}, have)
	return rpc.FeedResponse{Signed: r.Signed, Changes: r.Changes}, err
}

// feedOfApps returns a feed in which only the first goal depends on the index.
func feedOfApps(index uint64, apps int) *rpc.Feed {
	feed := &rpc.Feed{Index: index}
	for i := range apps {
		feed.Goals = append(feed.Goals, goalOf(fmt.Sprintf("app-%04d", i), 1))
	}
	feed.Goals[0].Revision = index
	return feed
}

// linkedMember returns a member that has the feed of index 1.
func linkedMember(apps int, link *feedLink) *Member {
	m := New(Config{Peers: link, Servers: feedServer{link: link}, Verify: verifyTestLog, Last: signTest(feedOfApps(1, apps), "server")})
	m.ctx = context.Background()
	return m
}

// updatedMember returns a member that went from index 1 to 2.
func updatedMember(apps int, signer string) *Member {
	m, feed := linkedMember(apps, nil), feedOfApps(2, apps)
	m.tell(ServerSaid{Feed: must(must(m.feedLog().Read(signTest(feed, signer))).Feed())})
	return m
}

// fetchOnce has a member with the feed of index 1 ask once, as a relay or as a plain member.
func fetchOnce(apps int, link *feedLink, relay bool) *Member {
	m := linkedMember(apps, link)
	if relay {
		m.perform(PollServer{Have: m.brain.cursor()})
	} else {
		m.perform(AskPeer{Have: m.brain.cursor()})
	}
	m.owned.Wait()
	return m
}

func TestFeedTrafficDoesNotGrowWithApps(t *testing.T) {
	cost := func(apps int) int {
		server := &feedLink{source: updatedMember(apps, "server")}
		relay := &feedLink{source: fetchOnce(apps, server, true)}
		if m := fetchOnce(apps, relay, false); !bytes.Equal(m.signed(), server.source.signed()) {
			t.Fatalf("%d apps: the member's feed is not the server's", apps)
		}
		return server.bytes + relay.bytes
	}
	if few, many := cost(1), cost(2000); many > 2*few {
		t.Errorf("%d bytes with one app, %d with 2,000", few, many)
	}
}

func TestFetchFallsBackToTheWholeFeed(t *testing.T) {
	source := fetchOnce(3, &feedLink{source: updatedMember(3, "server")}, true)
	for _, relay := range []bool{false, true} {
		for name, m := range map[string]*Member{
			"earlier release": fetchOnce(3, &feedLink{source: source, old: true}, relay),
			"different base":  fetchOnce(4, &feedLink{source: source}, relay),
		} {
			if m.feed.Index != 2 || !bytes.Equal(m.signed(), source.signed()) {
				t.Errorf("%s, relay %t: got %+v", name, relay, m.feed)
			}
		}
	}
}

func TestChangesNeedAServersSignature(t *testing.T) {
	for _, relay := range []bool{false, true} {
		if m := fetchOnce(3, &feedLink{source: updatedMember(3, "machine")}, relay); m.feed.Index != 1 {
			t.Errorf("relay %t: accepted changes that a machine signed", relay)
		}
	}
}
