package cells

import (
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sort"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/cluster/cell"
	"github.com/starlingdeploy/starling/internal/cluster/rpc"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server/control/internal/teststate"
)

// cellSim runs the real cell.Brain of each member of one cell, and the leader's Board, in virtual time. It replaces
// the network, gossip and the distribution of goals. A seed determines the whole run.
type cellSim struct {
	*teststate.Region
	rng     *rand.Rand
	queue   []simEvent // by time
	board   *Board
	feed    *rpc.Feed
	roster  rpc.CellNews
	members []*simMember // by rank: the first is the speaker if everybody sees it

	lossyUntil time.Time // until then messages are lost, delayed and reordered
	bytes      int       // of all reports and pulls
}

type simEvent struct {
	at time.Time
	do func()
}

type simMember struct {
	node    starling.Node
	brain   *cell.Brain
	tickAt  time.Time
	dead    map[string]bool      // in its view
	words   map[string]cell.Word // in its view
	reports map[string]starling.MachineReport

	noServers, noPeers bool // its cell reports fail; pulls from it fail
}

func newCellSim(t *testing.T, seed uint64, machines int, goals ...*starling.Goal) *cellSim {
	s := &cellSim{Region: teststate.New(t), rng: rand.New(rand.NewPCG(seed, 0))}
	for i := range machines {
		s.roster.Roster = append(s.roster.Roster, fmt.Sprintf("m%02d", i))
		s.Register(s.roster.Roster[i], "a", "", 100)
	}
	c := s.FSM.View().Cells()[0]
	s.roster.Name, s.roster.Version = c.Name, c.Version
	s.feed = &rpc.Feed{Index: 1, Goals: goals}
	s.electLeader()
	for _, name := range cell.Rank(c.Name, s.roster.Roster, machines) {
		s.members = append(s.members, &simMember{
			node: starling.Node{Name: name}, dead: map[string]bool{}, words: map[string]cell.Word{}, reports: map[string]starling.MachineReport{},
		})
	}
	for _, m := range s.members {
		s.start(m)
	}
	s.run(3 * time.Second)
	return s
}

func activeGoal(app string, sequence uint64) *starling.Goal {
	return &starling.Goal{
		App: app, Generation: starling.Generation{Epoch: 1, Sequence: sequence}, Artifact: starling.DigestOf([]byte(app)),
		Stage: starling.StageActivate, Cutoff: starling.CutoffAll,
	}
}

func (s *cellSim) electLeader() {
	s.board = NewBoard("east", s.Now)
	s.board.Refresh(s.FSM.View(), s.feed.Goals, s.Now)
}

// start starts or restarts a member's agent.
func (s *cellSim) start(m *simMember) {
	m.brain = cell.NewBrain(m.node, s.rng.Uint64(), s.feed)
	s.step(m, cell.Placed{Place: cell.Place{Cell: s.roster.Name, Version: s.roster.Version, Servers: []string{"s1"}}, View: s.view(m)})
	s.step(m, cell.Reported{Reports: slices.Collect(maps.Values(m.reports))})
}

func (s *cellSim) view(m *simMember) *cell.View {
	var nodes []starling.Node
	for _, name := range s.roster.Roster {
		nodes = append(nodes, starling.Node{Name: name, Alive: name == m.node.Name || !m.dead[name]})
	}
	return cell.NewView(s.roster.Name, nodes, maps.Clone(m.words), nil)
}

// setDead changes what one member believes of another.
func (s *cellSim) setDead(observer, m *simMember, dead bool) {
	observer.dead[m.node.Name] = dead
	s.step(observer, cell.Viewed{View: s.view(observer)})
}

func (s *cellSim) setGoals(goals []*starling.Goal) {
	s.feed = &rpc.Feed{Index: s.feed.Index + 1, Goals: goals}
	for _, m := range s.members {
		s.step(m, cell.PeerSaid{Feed: s.feed})
	}
}

func (s *cellSim) report(m *simMember, state starling.MachineState, goals ...*starling.Goal) {
	var reports []starling.MachineReport
	for _, g := range goals {
		m.reports[g.App] = starling.MachineReport{Node: m.node.Name, App: g.App, Generation: g.Generation, State: state}
		reports = append(reports, m.reports[g.App])
	}
	s.step(m, cell.Reported{Reports: reports})
}

// counts returns what a deployment is judged by.
func (s *cellSim) counts(g *starling.Goal) starling.Counts {
	s.board.Refresh(s.FSM.View(), s.feed.Goals, s.Now)
	c := s.board.CountForDeployment(g, s.Now).Counts
	c.Samples = nil
	return c
}

func (s *cellSim) want(what string, g *starling.Goal, want starling.Counts) {
	if got := s.counts(g); !sameCounts(got, want) {
		s.T.Fatalf("%s: app %s has\n%+v, want\n%+v", what, g.App, got, want)
	}
}

// sameCounts compares the numbers of machines, and ignores the samples.
func sameCounts(a, b starling.Counts) bool {
	numbers := func(c *starling.Counts) [7]int {
		return [...]int{c.Target, c.Staged, c.Due, c.Healthy, c.Failed, c.Absent, c.Broken}
	}
	return numbers(&a) == numbers(&b) && a.Leaving == b.Leaving && slices.Equal(a.Distrusted, b.Distrusted)
}

func (s *cellSim) after(d time.Duration, do func()) {
	at := s.Now.Add(max(0, d))
	i := sort.Search(len(s.queue), func(i int) bool { return s.queue[i].at.After(at) })
	s.queue = slices.Insert(s.queue, i, simEvent{at, do})
}

func (s *cellSim) run(d time.Duration) {
	end := s.Now.Add(d)
	for len(s.queue) > 0 && !s.queue[0].at.After(end) {
		e := s.queue[0]
		s.queue, s.Now = s.queue[1:], e.at
		e.do()
	}
	s.Now = end
}

func (s *cellSim) upTo(d time.Duration) time.Duration { return time.Duration(s.rng.Int64N(int64(d))) }

// send delivers a message. A lossy network drops a fifth, and delays another fifth by up to 12 s.
func (s *cellSim) send(deliver func()) {
	switch left, fate := s.lossyUntil.Sub(s.Now), s.rng.IntN(5); {
	case left <= 0 || fate > 1:
		s.after(time.Millisecond, deliver)
	case fate == 1:
		s.after(min(left, s.upTo(12*time.Second)), deliver)
	}
}

// call sends a request, which may still be served after the caller has timed out.
func (s *cellSim) call(m *simMember, request any, timeout time.Duration, timedOut cell.Event, serve func() cell.Event) {
	body, err := json.Marshal(request)
	if err != nil {
		s.T.Fatalf("%v", err)
	}
	s.bytes += len(body)
	caller, done := m.brain, false
	finish := func(ev cell.Event) {
		if !done && m.brain == caller {
			done = true
			s.step(m, ev)
		}
	}
	s.after(timeout, func() { finish(timedOut) })
	s.send(func() {
		answer := serve()
		s.send(func() { finish(answer) })
	})
}

func (s *cellSim) step(m *simMember, ev cell.Event) {
	for _, e := range m.brain.Step(s.Now, ev) {
		s.perform(m, e)
	}
	if next := m.brain.Next(); !next.IsZero() && !next.Equal(m.tickAt) {
		m.tickAt = next
		s.after(next.Sub(s.Now), func() {
			if m.tickAt.Equal(next) {
				m.tickAt = time.Time{}
				s.step(m, cell.Tick{})
			}
		})
	}
}

func (s *cellSim) member(name string) *simMember {
	return s.members[slices.IndexFunc(s.members, func(m *simMember) bool { return m.node.Name == name })]
}

func (s *cellSim) perform(m *simMember, e cell.Effect) {
	switch e := e.(type) {
	case cell.PollServer:
		wait := time.Millisecond
		if e.Have.Version == s.roster.Version {
			wait = rpc.MaxWait
		}
		caller := m.brain
		s.after(wait, func() {
			news := s.roster
			if e.Have.Version == news.Version {
				news.Roster = nil
			}
			if m.brain == caller {
				s.step(m, cell.ServerSaid{Cell: news})
			}
		})
	case cell.Say:
		for _, other := range s.members {
			s.send(func() {
				other.words[m.node.Name] = e.Word
				s.step(other, cell.Viewed{View: s.view(other)})
			})
		}
	case cell.SendReports:
		s.call(m, e.Reports, 5*time.Second, cell.ReportsTaken{Sent: e, Err: starling.ErrUnavailable}, func() cell.Event {
			speaker := s.member(e.To.Name)
			res, err := speaker.brain.Take(s.Now, m.node.Name, e.Seq, e.Reports)
			s.step(speaker, cell.Tick{})
			return cell.ReportsTaken{Sent: e, Response: res, Err: err}
		})
	case cell.PullReports:
		s.call(m, e.Apps, 2*time.Second, cell.ReportsPulled{Sent: e, Err: starling.ErrUnavailable}, func() cell.Event {
			if s.member(e.From.Name).noPeers {
				return cell.ReportsPulled{Sent: e, Err: starling.ErrUnavailable}
			}
			res, err := s.member(e.From.Name).brain.AnswerPull(s.Now, m.node.Name, e.Apps)
			return cell.ReportsPulled{Sent: e, Response: res, Err: err}
		})
	case cell.SendCell:
		s.call(m, e.Report, 2*time.Second, cell.CellTaken{Sent: e, Err: starling.ErrUnavailable}, func() cell.Event {
			if m.noServers {
				return cell.CellTaken{Sent: e, Err: starling.ErrUnavailable}
			}
			heard, err := s.board.Record(s.FSM.View(), e.Report, s.Now)
			return cell.CellTaken{Sent: e, Response: rpc.CellReportResponse{Whole: heard.Whole}, Err: err}
		})
	}
}
