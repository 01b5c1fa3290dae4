package proxy

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"math/rand/v2"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestSameAsDirectHTTP2(t *testing.T) {
	t.Parallel()
	eachSeed(t, func(t *testing.T, random *rand.Rand) {
		s, p := http2Script(random), start(t)
		direct, proxied := s.play(t, nil), s.play(t, p)
		for i := range s.streams {
			for at := range direct {
				if want, got := direct[at][i], proxied[at][i]; want != got {
					t.Fatalf("stream %d of %d at the %s: %s", i, len(s.streams), side(at), firstDifference([]byte(want), []byte(got)))
				}
			}
		}
	})
}

// message is what one side sends on a stream in one step.
type message struct {
	fields []hpack.HeaderField
	data   []byte
	end    bool
	reset  *http2.ErrCode
}

// units measures the message, so that the player can wait until it has arrived.
func (m *message) units() (n int) {
	if m == nil {
		return 0
	}
	for _, counts := range []bool{m.fields != nil, m.end, m.reset != nil} {
		if counts {
			n++
		}
	}
	return n + len(m.data)
}

type streamScript struct {
	steps [][2]*message // by side, at the same time
	// stalled sides open no flow-control window until all streams without a stall have ended.
	stalled [2]bool
}

type connectionScript struct {
	settings [2][]http2.Setting
	streams  []streamScript
	switchAt int // the stream before which the proxy gets the other release
}

func fieldsOf(random *rand.Rand, pairs ...string) (fields []hpack.HeaderField) {
	for range random.IntN(4) {
		pairs = append(pairs, oneOf(random, []string{"x-twice", "1", "accept", "*/*", "x-twice", "2"}, []string{"x-empty", ""},
			[]string{"cookie", "a=1", "cookie", "b=2"}, []string{"x-bytes", "\xff\xfe"}, []string{"content-type", "application/grpc"},
			[]string{"authorization", "secret"}, []string{"x-large", strings.Repeat("~", oneOf(random, 100, 100, 100, 40_000))})...)
	}
	for pair := range slices.Chunk(pairs, 2) {
		fields = append(fields, hpack.HeaderField{Name: pair[0], Value: pair[1], Sensitive: pair[0] == "authorization"})
	}
	return fields
}

func http2Script(random *rand.Rand) *connectionScript {
	s := &connectionScript{streams: make([]streamScript, oneOf(random, 1, 1, 3, 3, 3, 20, 20, 20, 20, 400))}
	s.switchAt = random.IntN(2 * len(s.streams))
	for at := range s.settings {
		s.settings[at] = []http2.Setting{
			{ID: http2.SettingInitialWindowSize, Val: oneOf[uint32](random, 5000, 65535, 4<<20)},
			{ID: http2.SettingHeaderTableSize, Val: oneOf[uint32](random, 0, 4096, 65536)},
			{ID: http2.SettingMaxFrameSize, Val: oneOf[uint32](random, 16384, 1<<20)},
		}
	}
	for i := range s.streams {
		s.streams[i] = newStreamScript(random, i, max(2000, 600_000/len(s.streams)))
	}
	return s
}

func newStreamScript(random *rand.Rand, number, maxBytes int) streamScript {
	rest := func(head *message) []*message {
		all := []*message{head}
		for range random.IntN(4) {
			all = append(all, &message{data: content(random, 1+random.IntN(oneOf(random, 10, maxBytes)))})
		}
		if chance(random, 30) {
			all = append(all, &message{fields: fieldsOf(random, "grpc-status", "7")})
		} else if chance(random, 30) {
			all = append(all, &message{})
		}
		all[len(all)-1].end = true
		return all
	}
	var queues [2][]*message
	queues[clientSide] = rest(&message{fields: fieldsOf(random, ":method", oneOf(random, "GET", "POST", "PUT"), ":scheme", oneOf(random, "http", "https"),
		":authority", "a.example", ":path", oneOf(random, targets...), "x-stream", strconv.Itoa(number), "te", "trailers")})
	for range oneOf(random, 0, 0, 1, 2) {
		queues[appSide] = append(queues[appSide], &message{fields: fieldsOf(random, ":status", oneOf(random, "100", "103"))})
	}
	queues[appSide] = append(queues[appSide], rest(&message{fields: fieldsOf(random, ":status", oneOf(random, "200", "404", "599"))})...)

	s := streamScript{steps: [][2]*message{{clientSide: queues[clientSide][0]}}, stalled: [2]bool{chance(random, 20), chance(random, 20)}}
	for queues[clientSide] = queues[clientSide][1:]; len(queues[clientSide])+len(queues[appSide]) > 0; {
		var st [2]*message
		switch {
		case len(queues[appSide]) == 0 && chance(random, 60): // the app has answered, and wants no more of the request
			st[appSide], queues = &message{reset: new(http2.ErrCodeNo)}, [2][]*message{}
		case chance(random, 5):
			code := oneOf(random, http2.ErrCodeCancel, http2.ErrCodeInternal, http2.ErrCodeRefusedStream, http2.ErrCodeEnhanceYourCalm)
			st[oneOf(random, clientSide, appSide)], queues = &message{reset: &code}, [2][]*message{}
		}
		for _, at := range oneOf(random, []side{clientSide}, []side{appSide}, []side{clientSide, appSide}) {
			if len(queues[at]) > 0 {
				st[at], queues[at] = queues[at][0], queues[at][1:]
			}
		}
		s.steps = append(s.steps, st)
	}
	return s
}

// streamView is what one side has seen of a stream. Frame boundaries within data do not count.
type streamView struct {
	conn    *framedConn
	id      uint32
	events  strings.Builder
	units   int
	bytes   int // since the last event
	sum     uint32
	credit  int64 // window updates minus data sent
	stalled bool
	owed    uint32
}

func (v *streamView) add(event string) {
	fmt.Fprintf(&v.events, "%d bytes, checksum %x; %s\n", v.bytes, v.sum, event)
	v.bytes, v.sum = 0, 0
	v.units++
}

// framedSide is a client or an app that speaks HTTP/2 frame by frame.
type framedSide struct {
	*observer
	t        *testing.T
	settings []http2.Setting
	streams  []*streamView
}

type framedConn struct {
	*framedSide
	byID           map[uint32]*streamView
	window, credit int64 // initial, for each stream; for the connection
	ready          bool  // the peer's settings have arrived

	socket  net.Conn
	writing sync.Mutex
	framer  *http2.Framer
	encoded bytes.Buffer
	encoder *hpack.Encoder
	nextID  uint32
}

func (s *framedSide) open(conn net.Conn) *framedConn {
	c := &framedConn{framedSide: s, socket: conn, byID: map[uint32]*streamView{}, window: 65535, credit: 65535, nextID: 1}
	c.framer, c.encoder = http2.NewFramer(conn, bufio.NewReader(conn)), hpack.NewEncoder(&c.encoded)
	c.framer.ReadMetaHeaders = hpack.NewDecoder(4096, nil)
	c.framer.ReadMetaHeaders.SetAllowedMaxDynamicTableSize(65536)
	c.write(func() error {
		return errors.Join(c.framer.WriteSettings(s.settings...), c.framer.WriteWindowUpdate(0, 1<<20))
	})
	return c
}

// write ignores errors: what does not arrive is missed by the other side.
func (c *framedConn) write(frames func() error) {
	c.writing.Lock()
	defer c.writing.Unlock()
	_ = frames()
}

func (c *framedConn) read() {
	for {
		frame, err := c.framer.ReadFrame()
		if err != nil {
			return
		}
		c.update(func() { c.receive(frame) })
	}
}

func (c *framedConn) receive(frame http2.Frame) {
	id := frame.Header().StreamID
	v := c.byID[id]
	switch f := frame.(type) {
	case *http2.SettingsFrame:
		if f.IsAck() {
			return
		}
		if window, ok := f.Value(http2.SettingInitialWindowSize); ok {
			c.window = int64(window)
		}
		c.ready = true
		go c.write(c.framer.WriteSettingsAck)
	case *http2.WindowUpdateFrame:
		if id == 0 {
			c.credit += int64(f.Increment)
		} else if v != nil {
			v.credit += int64(f.Increment)
		}
	case *http2.MetaHeadersFrame:
		fields := slices.DeleteFunc(slices.Clone(f.Fields), func(h hpack.HeaderField) bool { return h.Name == "x-forwarded-for" })
		if i := slices.IndexFunc(fields, func(h hpack.HeaderField) bool { return h.Name == "x-stream" }); i >= 0 {
			if v = c.streams[must(strconv.Atoi(fields[i].Value))]; v.conn != nil {
				v.add("the request again")
			}
			v.conn, v.id, c.byID[id] = c, id, v
		}
		if v.add(fmt.Sprint(fields, f.StreamEnded())); f.StreamEnded() {
			v.add("end")
		}
	case *http2.DataFrame:
		n := f.Length
		v.bytes, v.units, v.sum, v.owed = v.bytes+len(f.Data()), v.units+len(f.Data()), crc32.Update(v.sum, crc32.IEEETable, f.Data()), v.owed+n
		if f.StreamEnded() {
			v.add("end")
		}
		if n > 0 {
			go c.write(func() error { return c.framer.WriteWindowUpdate(0, n) })
		}
		v.openWindow()
	case *http2.RSTStreamFrame:
		v.add("reset " + f.ErrCode.String())
	}
}

func (v *streamView) openWindow() {
	if n := v.owed; n > 0 && !v.stalled {
		v.owed = 0
		go v.conn.write(func() error { return v.conn.framer.WriteWindowUpdate(v.id, n) })
	}
}

// send reports false if flow control never let the message pass.
func (c *framedConn) send(v *streamView, m *message) bool {
	switch {
	case m.reset != nil:
		c.write(func() error { return c.framer.WriteRSTStream(v.id, *m.reset) })
		return true
	case m.fields != nil:
		c.write(func() error { return c.writeHeaders(v, m) })
		return true
	}
	for data := m.data; ; {
		var n int64
		if !c.await(func() bool {
			if n == 0 {
				n = max(0, min(int64(len(data)), 16384, c.credit, c.window+v.credit))
				c.credit, v.credit = c.credit-n, v.credit-n
			}
			return n > 0 || len(data) == 0
		}) {
			return false
		}
		c.write(func() error { return c.framer.WriteData(v.id, m.end && int(n) == len(data), data[:n]) })
		if data = data[n:]; len(data) == 0 {
			return true
		}
	}
}

func (c *framedConn) writeHeaders(v *streamView, m *message) (err error) {
	c.update(func() {
		if v.id == 0 {
			v.id, c.byID[c.nextID], c.nextID = c.nextID, v, c.nextID+2
		}
	})
	c.encoded.Reset()
	for _, f := range m.fields {
		err = errors.Join(err, c.encoder.WriteField(f))
	}
	blocks := slices.Collect(slices.Chunk(c.encoded.Bytes(), 16384))
	err = errors.Join(err, c.framer.WriteHeaders(http2.HeadersFrameParam{StreamID: v.id, BlockFragment: blocks[0], EndStream: m.end, EndHeaders: len(blocks) == 1}))
	for i, block := range blocks[1:] {
		err = errors.Join(err, c.framer.WriteContinuation(v.id, i == len(blocks)-2, block))
	}
	return err
}

func newFramedSide(t *testing.T, streams int, settings ...http2.Setting) *framedSide {
	s := &framedSide{observer: newObserver(), t: t, settings: settings}
	for range streams {
		s.streams = append(s.streams, &streamView{})
	}
	return s
}

// listen starts a release, and returns its address.
func (s *framedSide) listen() string {
	return listen(s.t, func(conn *net.TCPConn) {
		if _, err := io.ReadFull(conn, make([]byte, len(http2.ClientPreface))); err == nil {
			s.open(conn).read()
		}
	})
}

func (s *framedSide) connect(address string) {
	conn := must(net.Dial("tcp", address))
	s.t.Cleanup(func() { conn.Close() })
	must(io.WriteString(conn, http2.ClientPreface))
	c := s.open(conn)
	for _, v := range s.streams {
		v.conn = c
	}
	go c.read()
	if !c.await(func() bool { return c.ready }) {
		s.t.Fatal("no settings arrived")
	}
}

// play returns each side's view of each stream, through p or directly if p is nil.
func (s *connectionScript) play(t *testing.T, p *running) (views [2][]string) {
	var sides [2]*framedSide
	for at := range sides {
		sides[at] = newFramedSide(t, len(s.streams), s.settings[at]...)
		for i, stream := range s.streams {
			sides[at].streams[i].stalled = stream.stalled[at]
		}
	}
	address := sides[appSide].listen()
	if p != nil {
		p.set(Routes{Protocol: starling.ProxyHTTP, Backends: []string{address}})
		address = p.address
	}
	sides[clientSide].connect(address)
	var flowing, stalled sync.WaitGroup
	for i, stream := range s.streams {
		if i == s.switchAt && p != nil {
			p.route(sides[appSide].listen())
		}
		group := &flowing
		if stream.stalled != [2]bool{} {
			group = &stalled
		}
		group.Go(func() {
			if err := stream.play(sides, i); err != nil {
				t.Errorf("stream %d of %d, proxy %t: %v", i, len(s.streams), p != nil, err)
			}
		})
	}
	flowing.Wait()
	for _, end := range sides {
		end.update(func() {
			for _, v := range end.streams {
				v.stalled = false
				v.openWindow()
			}
		})
	}
	stalled.Wait()
	for at, end := range sides {
		end.update(func() {
			for _, v := range end.streams {
				v.add("nothing more")
				views[at] = append(views[at], v.events.String())
			}
		})
	}
	return views
}

func (s *streamScript) play(sides [2]*framedSide, number int) error {
	var due [2]int
	for i, st := range s.steps {
		sent := [2]bool{true, true}
		var sending sync.WaitGroup
		for at, m := range st {
			if v := sides[at].streams[number]; m != nil {
				sending.Go(func() { sent[at] = v.conn.send(v, m) })
			}
		}
		sending.Wait()
		for at, end := range sides {
			v, from := end.streams[number], side(at).other()
			due[at] += st[from].units()
			if !sent[from] || !end.await(func() bool { return v.units >= due[at] }) {
				return fmt.Errorf("step %d of %d: the %s still waits", i+1, len(s.steps), side(at))
			}
		}
	}
	return nil
}
