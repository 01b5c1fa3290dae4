package proxy

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func oneOf[T any](random *rand.Rand, choices ...T) T { return choices[random.IntN(len(choices))] }

func chance(random *rand.Rand, percent int) bool { return random.IntN(100) < percent }

// content is random, except for pieces that look like the protocol around it.
func content(random *rand.Rand, size int) []byte {
	var key [32]byte
	key[0] = byte(random.Uint32())
	b := make([]byte, size)
	must(rand.NewChaCha8(key).Read(b))
	if size > 0 {
		copy(b[random.IntN(size):], oneOf(random, "\r\n0\r\n\r\n", "GET / HTTP/1.1\r\n\r\n", "HTTP/1.1 200 OK\r\n\r\n", ""))
	}
	return b
}

// contentSize is sometimes larger than the socket buffers on both sides of the proxy.
func contentSize(random *rand.Rand) int {
	if chance(random, 2) {
		return 8 << 20
	}
	return 1 + random.IntN(oneOf(random, 10, 5_000, 70_000, 600_000))
}

var (
	targets = []string{
		"/", "/a%2Fb//c/../d?x=1;y=%zz", "/%zz%", "//host/path", "/caf\xc3\xa9/\xff", "/a|b{c}\"d\"^`", "/p?", "/p#fragment", "*",
		"http://other.example/x", "/" + strings.Repeat("long", 5000),
	}
	headerLines = []string{
		"x-lower-case: a", "SHOUTED: b", "X_Under_Score: c", "X-Twice: 1\r\nAccept: */*\r\nX-Twice: 2", "X-Empty:", "X-Spaces:   padded \t",
		"X-Bytes: \xff\xfe", "Cookie: a=1\r\nCookie: b=2", "Pragma: no-cache", "Keep-Alive: timeout=5", "TE: trailers",
		"Proxy-Authorization: x", "X-Forwarded-Proto: https", "Content-Encoding: gzip", "X-Large: " + strings.Repeat("v", 70_000),
	}
)

func headOf(random *rand.Rand, first string, lines ...string) []byte {
	for range random.IntN(4) {
		lines = append(lines, oneOf(random, headerLines...))
	}
	lines = slices.DeleteFunc(lines, func(line string) bool { return line == "" })
	random.Shuffle(len(lines), func(i, j int) { lines[i], lines[j] = lines[j], lines[i] })
	return []byte(strings.Join(slices.Concat([]string{first}, lines), "\r\n") + "\r\n\r\n")
}

// bodyOf returns a body as it is sent, and the header that delimits it.
func bodyOf(random *rand.Rand, chunked bool) (header string, body []byte) {
	if !chunked {
		body = content(random, contentSize(random))
		return fmt.Sprint(oneOf(random, "Content-Length: ", "content-length:0"), len(body)), body
	}
	for range random.IntN(4) {
		chunk := content(random, contentSize(random))
		body = fmt.Appendf(body, oneOf(random, "%x", "%X", "00%x", "%x;name=value")+"\r\n%s\r\n", len(chunk), chunk)
	}
	body = append(body, "0\r\n"+oneOf(random, "", "Checksum: 1\r\n", "x-unannounced: 1\r\nGrpc-Status: 7\r\n")+"\r\n"...)
	return oneOf(random, "Transfer-Encoding: chunked", "transfer-encoding: gzip, Chunked"), body
}

func pieces(random *rand.Rand, data []byte) (out [][]byte) {
	for len(data) > 0 {
		n := len(data)
		if len(out) < 3 && chance(random, 70) {
			n = 1 + random.IntN(n)
		}
		out, data = append(out, data[:n]), data[n:]
	}
	return out
}

// interleave sends each side's pieces in order: in turns, or at the same time.
func interleave(random *rand.Rand, queues [2][][]byte) (steps []step) {
	for len(queues[clientSide])+len(queues[appSide]) > 0 {
		st := step{fragment: oneOf(random, 0, 0, 1, 1000), switches: chance(random, 15)}
		for _, at := range oneOf(random, []side{clientSide}, []side{appSide}, []side{clientSide, appSide}) {
			if len(queues[at]) > 0 {
				st.send[at], queues[at] = queues[at][0], queues[at][1:]
				st.stall[at.other()] = len(st.send[at]) > 1<<20 || chance(random, 5)
			}
		}
		if len(st.send[clientSide])+len(st.send[appSide]) > 0 {
			steps = append(steps, st)
		}
	}
	return steps
}

// cutShort keeps the first n steps. Then one side ends, right after a few more bytes. After a half-close the other goes on.
func cutShort(random *rand.Rand, steps []step, n int, ender side) []step {
	last := step{ender: ender, end: oneOf(random, halfClose, fullClose, reset)}
	if n < len(steps) {
		next := steps[n].send[ender]
		last.send[ender] = next[:random.IntN(1+max(0, min(len(next)-1, 10_000)))]
	}
	out := append(slices.Clone(steps[:n]), last)
	if last.end != halfClose {
		return out
	}
	for _, st := range steps[n:] {
		st.send[ender] = nil
		out = append(out, st)
	}
	return append(out, step{ender: ender.other(), end: fullClose})
}

func streamSteps(random *rand.Rand) []step {
	var queues [2][][]byte
	for at := range queues {
		for range random.IntN(4) {
			queues[at] = append(queues[at], content(random, contentSize(random)))
		}
	}
	steps := interleave(random, queues)
	return cutShort(random, steps, random.IntN(len(steps)+1), oneOf(random, clientSide, appSide))
}

func tcpScript(random *rand.Rand) *script {
	return &script{protocol: starling.ProxyTCP, steps: streamSteps(random)}
}

func websocketScript(random *rand.Rand) *script {
	request := headOf(random, "GET /socket HTTP/1.1", "Host: a", oneOf(random, "Connection: Upgrade", "connection: keep-alive, upgrade"),
		"Upgrade: websocket", "Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==")
	response := headOf(random, "HTTP/1.1 101 Switching Protocols", "Connection: Upgrade", "Upgrade: websocket")
	if chance(random, 15) {
		request, response = headOf(random, "CONNECT db.example:5432 HTTP/1.1", "Host: db.example:5432"), headOf(random, "HTTP/1.1 200 OK")
	}
	steps := []step{
		{send: [2][]byte{clientSide: request}, heads: 1},
		{send: [2][]byte{appSide: append(response, content(random, oneOf(random, 0, 100))...)}},
	}
	return &script{protocol: starling.ProxyHTTP, steps: append(steps, streamSteps(random)...)}
}

func http10Script(random *rand.Rand) *script { return httpScript(random, "HTTP/1.0") }
func http11Script(random *rand.Rand) *script { return httpScript(random, "HTTP/1.1") }

func httpScript(random *rand.Rand, version string) *script {
	s := &script{protocol: starling.ProxyHTTP}
	for range random.IntN(3) {
		s.steps = append(s.steps, newExchangeScript(random, version, true).steps...)
	}
	x := newExchangeScript(random, version, chance(random, 50))
	switch ender := oneOf(random, clientSide, appSide); {
	case chance(random, 5): // the client gives up within its head
		head := x.steps[0].send[clientSide]
		s.withheld[appSide] = 1 + random.IntN(min(len(head)-1, 10_000))
		x.steps = []step{{send: [2][]byte{clientSide: head[:s.withheld[appSide]]}, end: oneOf(random, fullClose, reset)}}
	case chance(random, 8): // the app gives up before or within its head
		head := x.steps[x.responseHead].send[appSide]
		s.withheld[clientSide], s.badGateway = random.IntN(min(len(head)-1, 10_000)), true
		x.steps = append(x.steps[:x.responseHead], step{
			send: [2][]byte{appSide: head[:s.withheld[clientSide]]}, ender: appSide, end: oneOf(random, halfClose, fullClose, reset),
		})
		if x.repeatable {
			s.steps = nil // on a used connection, the proxy would repeat the request
		}
	case chance(random, 80) && ender == clientSide:
		x.steps = cutShort(random, x.steps, 1+random.IntN(len(x.steps)-1), clientSide)
	case chance(random, 60) && x.responseHead+1 < len(x.steps):
		x.steps = cutShort(random, x.steps, x.responseHead+1+random.IntN(len(x.steps)-x.responseHead-1), appSide)
	case !x.keepAlive:
		x.steps = cutShort(random, x.steps, len(x.steps), appSide)
	}
	sent := 0
	for _, st := range x.steps {
		sent += len(st.send[appSide])
	}
	s.steps, s.answered = append(s.steps, x.steps...), sent == x.responseBytes && x.delimited
	return s
}

// exchangeScript is one request and its responses. Its first step is the request's head.
type exchangeScript struct {
	steps         []step
	responseHead  int // the step with the head of the final response
	responseBytes int
	delimited     bool // the response ends before the connection does
	keepAlive     bool
	repeatable    bool
}

func newExchangeScript(random *rand.Rand, version string, keepAlive bool) exchangeScript {
	modern := version == "HTTP/1.1"
	connection := map[[2]bool]string{{true, false}: "Connection: close", {false, true}: "Connection: keep-alive"}[[2]bool{modern, keepAlive}]
	method := oneOf(random, "GET", "GET", "HEAD", "POST", "POST", "PUT", "OPTIONS", "PROPFIND", "get")
	var requestFraming, expect string
	var requestBody []byte
	if strings.HasPrefix(method, "P") || chance(random, 10) {
		requestFraming, requestBody = bodyOf(random, modern && chance(random, 50))
		if modern && chance(random, 25) {
			expect = "Expect: 100-continue"
		}
	}
	x := exchangeScript{keepAlive: keepAlive, repeatable: requestBody == nil}
	head := headOf(random, method+" "+oneOf(random, targets...)+" "+version, oneOf(random, "Host: a", "host: A.example:80", ""),
		connection, requestFraming, expect)
	x.steps = []step{{send: [2][]byte{clientSide: head}, heads: 1, fragment: oneOf(random, 0, 0, 1), switches: chance(random, 30)}}

	var interim [][]byte
	for range oneOf(random, 0, 0, 1, 3) {
		if modern {
			interim = append(interim, headOf(random, oneOf(random, "HTTP/1.1 100 Continue", "HTTP/1.1 102 Processing", "HTTP/1.1 103 Early Hints")))
		}
	}
	upload := pieces(random, requestBody)
	before := oneOf(random, len(upload), random.IntN(len(upload)+1)) // pieces that the app waits for
	x.steps = append(x.steps, interleave(random, [2][][]byte{upload[:before], interim})...)

	status := oneOf(random, "200 OK", "200", "200 Fine by me", "204 No Content", "304 Not Modified", "413 Too Large", "599 \xe9")
	var responseFraming string
	var responseBody []byte
	if keepAlive || chance(random, 60) {
		responseFraming, responseBody = bodyOf(random, modern && chance(random, 50))
	} else {
		responseBody = content(random, contentSize(random)) // it ends with the connection
	}
	if method == "HEAD" || strings.HasPrefix(status, "204") || strings.HasPrefix(status, "304") {
		responseBody = nil
	}
	x.responseHead = len(x.steps)
	x.steps = append(x.steps, step{
		send: [2][]byte{appSide: headOf(random, version+" "+status, connection, responseFraming)}, fragment: oneOf(random, 0, 0, 1),
	})
	x.steps = append(x.steps, interleave(random, [2][][]byte{upload[before:], pieces(random, responseBody)})...)
	for _, st := range x.steps {
		x.responseBytes += len(st.send[appSide])
	}
	x.delimited = responseFraming != "" || responseBody == nil
	return x
}
