package cell

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/starlingdeploy/starling/internal/base/broadcast"
	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// Pace of the shell.
const (
	viewPause    = 200 * time.Millisecond // between two looks at the pool
	callWithin   = 5 * time.Second        // of a member that answers at once
	sendWithin   = rpc.CellRefreshEvery   // of a server with a cell's report: another one has it sooner than a dead one is found out
	pollWithin   = rpc.MaxWait + 10*time.Second
	rotateWithin = time.Minute
	wordTag      = "cell" // reserved tag that carries a Word
)

// Pool is who is in a cell, and what they say of themselves; *membership.Pool is one.
type Pool interface {
	Members() []starling.Node               // sorted by name, self included, dead ones with Alive false
	Reserved() map[string]map[string]string // tags that are not the nodes' own, by member
	Changed() <-chan struct{}               // closed at the next change
	SetTag(key, value string) error         // a reserved one of this member
}

// Gossip is a cell's pool; *membership.Pool is one. Nodes carry the tags that goals select by.
type Gossip interface {
	Pool
	Left() []string                               // members that announced their shutdown
	Announce(index uint64)                        // tells the pool; never waits
	Heard() (index uint64, next <-chan struct{})  // the highest that was announced; next: it has risen
	Join(addrs []string) (int, error)             // members of a part that this one does not see
	Rotate(ctx context.Context, key []byte) error // changes the key of all members
}

// Servers are the servers of the region, by QUIC address. A FeedCursor may be waited on.
type Servers interface {
	Feed(ctx context.Context, addr string, have rpc.FeedCursor, wait time.Duration) (rpc.FeedResponse, error)
	Report(ctx context.Context, addr string, r rpc.CellReport) (rpc.CellReportResponse, error)
	Secrets(ctx context.Context, addr string, ask rpc.SignedText) (rpc.SignedText, error)
	Turns(ctx context.Context, addr string, requests []rpc.TurnRequest) ([]rpc.TurnAnswer, error)
}

// Peers are the other members. Who answers must be the node asked for.
type Peers interface {
	Feed(ctx context.Context, to starling.Node, have rpc.FeedCursor) (rpc.CellFeedResponse, error)
	Report(ctx context.Context, to starling.Node, from string, seq uint64, reports []starling.MachineReport) (rpc.CellReportsResponse, error)
	Pull(ctx context.Context, from starling.Node, apps []string) (rpc.PulledReports, error)
	Secrets(ctx context.Context, to starling.Node, ask rpc.SignedText) (rpc.SignedText, error)
	Turn(ctx context.Context, to starling.Node, req rpc.TurnRequest) (rpc.TurnAnswer, error)
}

// Config makes a Member. Last, File, Moved and Logger may be left out.
type Config struct {
	Node    starling.Node
	Servers Servers
	Peers   Peers
	// Verify returns a log's feed if a server of the region has signed it: see VerifyFeed.
	Verify func(rpc.FeedLog) (*rpc.Feed, error)
	Last   []byte // the content of File in an earlier life
	File   FeedFile
	Moved  func() // the machine is to register again and Enter its new cell; must not wait long
	Logger *slog.Logger

	Isolated func() bool // reports that no gossip arrives; may be nil
	DataDir  string      // servers may ask for its free space
}

// Member is a machine's part in its cell. It implements agent.Leader: goals are had from the
// cell, and reports go to it. It is made by New and lives in Run. Its methods are safe for
// concurrent use.
type Member struct {
	conf Config
	log  *slog.Logger
	wake chan struct{} // room for one

	asking    chan struct{} // a place for each question for secrets that is passed on
	feedSlots rpc.FeedSlots
	turns     turnForwarder

	mu      sync.Mutex
	ctx     context.Context // Run's; nil before
	ended   bool            // Run is over
	owned   sync.WaitGroup  // calls under way
	brain   *Brain
	gossip  Gossip  // nil: no cell yet
	entered *Placed // for Run to take up
	feed    *rpc.Feed
	changed broadcast.Signal // at each new feed
	word    *Word            // to be said
	saying  bool

	joining  atomic.Bool
	offering map[string]bool // members to which an offer is under way
}

// New returns a member without a cell. It goes on with the feed of an earlier life if
// that is given and its signature still holds.
func New(conf Config) *Member {
	if conf.Logger == nil {
		conf.Logger = slog.New(slog.DiscardHandler)
	}
	m := &Member{conf: conf, log: conf.Logger, wake: make(chan struct{}, 1), asking: make(chan struct{}, maxSecretAsks)}
	m.offering, m.turns.sending = map[string]bool{}, make(chan struct{}, 1)
	m.feedSlots = make(rpc.FeedSlots, 1)
	if conf.Last != nil {
		m.conf.Last = nil
		log, err := rpc.ReadSavedFeed(conf.Last)
		if err == nil {
			m.feed, err = conf.Verify(log)
		}
		if err != nil {
			m.log.Warn("ignoring unusable stored goals; they will be fetched from the cell", "error", err)
		}
	}
	m.brain = NewBrain(conf.Node, rand.Uint64(), m.feed)
	return m
}

// Enter takes a place in a cell whose pool this machine has joined. What it knows and has to
// report goes along. Entering the same cell again renews the place.
func (m *Member) Enter(place Place, gossip Gossip) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.gossip, m.entered = gossip, &Placed{Place: place}
	m.nudge()
}

func (m *Member) nudge() {
	select {
	case m.wake <- struct{}{}:
	default:
	}
}

// Run is the member's life; call it once. It returns nil when ctx ends, after its calls have.
func (m *Member) Run(ctx context.Context) error {
	m.mu.Lock()
	m.ctx = ctx
	m.mu.Unlock()
	defer func() {
		m.mu.Lock() // a step under way may begin a call; later ones do not
		m.ended = true
		m.mu.Unlock()
		m.owned.Wait()
	}()
	var looks looks
	keeper := feedKeeper{file: m.conf.File, log: m.log}
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		m.settle(&looks)
		timer.Reset(m.until(sooner(looks.due, keeper.offer(m.latest(), time.Now()))))
		select {
		case <-timer.C:
		case <-m.wake:
		case <-looks.changed:
			looks.changed, looks.due = nil, later(looks.last.Add(viewPause), time.Now())
		case <-looks.heard:
		case <-ctx.Done():
			keeper.flush(m.latest())
			return nil
		}
	}
}

// looks is what Run follows of the present pool.
type looks struct {
	cell    string
	gossip  Gossip
	changed <-chan struct{}
	heard   <-chan struct{}
	last    time.Time
	due     time.Time // of the next look; zero: when the pool changes
	revoked []string
}

// settle takes in what has happened: a new place, a change of the pool, news in it, the time.
func (m *Member) settle(l *looks) {
	m.mu.Lock()
	placed, gossip := m.entered, m.gossip
	m.entered = nil
	feed := m.feed
	m.mu.Unlock()
	if gossip == nil {
		return
	}
	revoked := l.revoked
	if feed != nil {
		revoked = feed.Revoked
	}
	sameRevoked := len(revoked) == len(l.revoked) && (len(revoked) == 0 || &revoked[0] == &l.revoked[0])
	if placed != nil || !sameRevoked || !l.due.IsZero() && !time.Now().Before(l.due) {
		l.gossip, l.revoked, l.last, l.due = gossip, revoked, time.Now(), time.Time{}
		l.changed = gossip.Changed() // before the look, so that no change is missed
		if placed != nil {
			l.cell = placed.Place.Cell
		}
		view := look(l.cell, gossip, revoked)
		if placed != nil {
			placed.View = view
			m.tell(*placed)
		} else {
			m.tell(Viewed{view})
		}
	}
	var index uint64
	index, l.heard = l.gossip.Heard()
	m.tell(Heard{index}) // and whatever is due
}

func (m *Member) until(due time.Time) time.Duration {
	const long = time.Hour
	m.mu.Lock()
	next := m.brain.Next()
	m.mu.Unlock()
	if next = sooner(next, due); next.IsZero() {
		return long
	}
	return max(0, time.Until(next))
}

// look makes a view of the pool.
func look(cell string, g Gossip, revoked []string) *View {
	words, reserved := map[string]Word{}, g.Reserved()
	for name, tags := range reserved {
		if w := ParseWord(tags[wordTag]); w != (Word{}) {
			words[name] = w
		}
	}
	view := NewView(cell, g.Members(), words, barring(revoked)).WithLeft(g.Left())
	view.reserved = reserved
	return view
}

func barring(names []string) func(string) bool {
	if len(names) == 0 {
		return nil
	}
	barred := make(map[string]bool, len(names))
	for _, n := range names {
		barred[n] = true
	}
	return func(name string) bool { return barred[name] }
}

// step tells the brain and does what it wants, and has Run see when it is to be woken.
func (m *Member) step(ev Event) {
	m.tell(ev)
	m.nudge()
}

// tell is step for Run itself.
func (m *Member) tell(ev Event) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.ended || m.ctx != nil && m.ctx.Err() != nil {
		return
	}
	for _, e := range m.brain.Step(time.Now(), ev) {
		m.perform(e)
	}
}

// perform does what the brain wants, or begins it. The lock is held.
func (m *Member) perform(e Effect) {
	switch e := e.(type) {
	case Accepted:
		m.feed = e.Feed
		m.changed.Notify()
	case Announce:
		m.gossip.Announce(e.Index)
	case Offer:
		m.offer(e.To, e.Have)
	case Say:
		if e.Word.Delivery != Delivered {
			m.log.Warn("reports do not reach the cell's speaker: check that the QUIC port is open between machines")
		}
		m.word = &e.Word
		m.say()
	case Moved:
		m.log.Info("this machine was moved or removed from its cell; registering again")
		if m.conf.Moved != nil {
			m.owned.Go(m.conf.Moved)
		}
	case PollServer:
		base := logOf(m.feed)
		m.call(pollWithin, func(ctx context.Context) Event { return m.pollServer(ctx, e, base) })
	case AskPeer:
		base := logOf(m.feed)
		m.call(callWithin, func(ctx context.Context) Event { return m.askPeer(ctx, e, base) })
	case SendReports:
		m.call(callWithin, func(ctx context.Context) Event {
			r, err := m.conf.Peers.Report(ctx, e.To, m.conf.Node.Addr, e.Seq, e.Reports)
			return ReportsTaken{e, r, err}
		})
	case PullReports:
		m.call(pullWithin, func(ctx context.Context) Event {
			r, err := m.conf.Peers.Pull(ctx, e.From, e.Apps)
			return ReportsPulled{e, r, err}
		})
	case SendCell:
		m.call(sendWithin, func(ctx context.Context) Event {
			e.Report.Isolated = m.conf.Isolated != nil && m.conf.Isolated()
			r, err := m.conf.Servers.Report(ctx, e.Server, e.Report)
			return CellTaken{e, r, err}
		})
	case Join:
		m.join(e)
	case RotateKey:
		gossip := m.gossip
		m.call(rotateWithin, func(ctx context.Context) Event {
			err := gossip.Rotate(ctx, e.Key)
			m.log.Info("rotated the cell's gossip key", "epoch", e.Epoch, "error", err)
			return Rotated{e.Epoch, err}
		})
	}
}

// call does something in the background and tells the brain what came of it.
func (m *Member) call(within time.Duration, do func(ctx context.Context) Event) {
	ctx := m.ctx
	m.owned.Go(func() {
		ctx, cancel := context.WithTimeout(ctx, within)
		defer cancel()
		ev := do(ctx)
		if ctx.Err() == nil || context.Cause(ctx) == context.DeadlineExceeded {
			m.step(ev)
		}
	})
}

// say announces the newest word. The lock is held.
func (m *Member) say() {
	if m.saying {
		return
	}
	m.saying = true
	m.owned.Go(func() {
		for {
			m.mu.Lock()
			word, gossip := m.word, m.gossip
			m.word = nil
			if word == nil || m.ctx.Err() != nil {
				m.saying = false
				m.mu.Unlock()
				return
			}
			m.mu.Unlock()
			if err := gossip.SetTag(wordTag, word.String()); err != nil {
				m.log.Warn("failed to announce this machine's role to the cell", "error", err)
			}
		}
	})
}

func (m *Member) join(e Join) {
	if m.joining.Swap(true) { // the answer to the next report names the seeds again
		return
	}
	gossip := m.gossip
	m.owned.Go(func() {
		defer m.joining.Store(false)
		if n, err := gossip.Join(e.Seeds); n == 0 && err != nil {
			m.log.Warn("another part of the cell is unreachable", "seeds", e.Seeds, "error", err)
		}
	})
}

func (m *Member) latest() *rpc.Feed {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.feed
}

// Feed returns what the region's machines were told last, nil if nothing yet, and a channel that
// is closed when that changes. It must not be changed.
func (m *Member) Feed() (*rpc.Feed, <-chan struct{}) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.feed, m.changed.Next()
}

// goalsOf returns what a feed tells of goals.
func goalsOf(feed *rpc.Feed) rpc.Goals {
	return rpc.Goals{Index: feed.Index, Goals: feed.Goals, Draining: feed.Draining, Evicted: feed.Evicted, Cordoned: feed.Cordoned, Log: feed.Log}
}

// Goals implements agent.Leader. ErrUnavailable: nothing is known yet.
func (m *Member) Goals(ctx context.Context, index uint64, wait time.Duration) (rpc.Goals, error) {
	timer := time.NewTimer(wait)
	defer timer.Stop()
	for {
		feed, changed := m.Feed()
		if feed != nil && feed.Index > index {
			return goalsOf(feed), nil
		}
		select {
		case <-changed:
			continue
		case <-timer.C:
		case <-ctx.Done():
		}
		if feed == nil {
			return rpc.Goals{}, fmt.Errorf("the cell has no goals yet: %w", starling.ErrUnavailable)
		}
		return goalsOf(feed), nil
	}
}

// ReportMachine implements agent.Leader. It keeps the reports, and sees that they reach the
// cell's speaker, whoever that is.
func (m *Member) ReportMachine(_ context.Context, reports []starling.MachineReport) error {
	m.step(Reported{reports})
	return nil
}

// Speaker returns who speaks for the cell; empty: nobody is known.
func (m *Member) Speaker() string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.brain.view.Speaker()
}
