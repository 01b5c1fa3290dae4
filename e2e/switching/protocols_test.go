package switching

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"time"

	"golang.org/x/net/websocket"
)

// requestTimeout is longer than the time for which Starling holds a connection.
const requestTimeout = 40 * time.Second

// A caller sends requests over one connection, which it opens when it has none.
// It never repeats a request that the server may have processed.
type caller interface {
	call(id string) (release string, err error)
	hangUp()
}

// httpCaller sends POSTs, which net/http repeats only if nothing was written or HTTP/2 refused the stream.
type httpCaller struct {
	address string
	client  http.Client
}

func newHTTPCaller(address string) caller {
	return &httpCaller{address, http.Client{Transport: new(http.Transport), Timeout: requestTimeout}}
}

func (c *httpCaller) hangUp() { c.client.CloseIdleConnections() }

func (c *httpCaller) call(id string) (string, error) {
	body, _, err := c.post("/", "text/plain", []byte(id))
	return string(body), err
}

func (c *httpCaller) post(path, contentType string, request []byte) (body []byte, trailer http.Header, err error) {
	res, err := c.client.Post("http://"+c.address+path, contentType, bytes.NewReader(request))
	if err != nil {
		return nil, nil, err
	}
	defer res.Body.Close()
	if body, err = io.ReadAll(res.Body); err == nil && res.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %s", res.Status, bytes.TrimSpace(body))
	}
	return body, res.Trailer, err
}

// grpcCaller makes unary calls with an empty message.
type grpcCaller struct{ httpCaller }

func newGRPCCaller(address string) caller {
	transport := &http.Transport{Protocols: new(http.Protocols)}
	transport.Protocols.SetUnencryptedHTTP2(true)
	return &grpcCaller{httpCaller{address, http.Client{Transport: transport, Timeout: requestTimeout}}}
}

func (c *grpcCaller) call(string) (string, error) {
	const frameHeader, fieldHeader = 5, 2
	body, trailer, err := c.post("/matrix.Release/Name", "application/grpc", make([]byte, frameHeader))
	if err != nil {
		return "", err
	}
	if trailer.Get("Grpc-Status") != "0" || len(body) < frameHeader+fieldHeader {
		return "", errors.New("the gRPC status is not OK")
	}
	return string(body[frameHeader+fieldHeader:]), nil
}

// connection is a TCP connection that is opened on demand.
type connection struct {
	address string
	conn    net.Conn
}

func (c *connection) hangUp() {
	if c.conn != nil {
		c.conn.Close()
		c.conn = nil
	}
}

// open prepares for one request, and reports whether the connection is new.
func (c *connection) open() (isNew bool, err error) {
	if isNew = c.conn == nil; isNew {
		if c.conn, err = new(net.Dialer).DialContext(context.Background(), "tcp", c.address); err != nil {
			return false, err
		}
	}
	return isNew, c.conn.SetDeadline(time.Now().Add(requestTimeout))
}

type webSocketCaller struct{ connection }

func newWebSocketCaller(address string) caller { return &webSocketCaller{connection{address: address}} }

func (c *webSocketCaller) call(id string) (string, error) {
	isNew, err := c.open()
	if err == nil && isNew {
		err = c.upgrade()
	}
	if err != nil {
		return "", err
	}
	var answer string
	ws := c.conn.(*websocket.Conn)
	if err := websocket.Message.Send(ws, id); err != nil {
		return "", err
	}
	err = websocket.Message.Receive(ws, &answer)
	release, reconnect := strings.CutSuffix(answer, " reconnect")
	if reconnect {
		c.hangUp()
	}
	return release, err
}

func (c *webSocketCaller) upgrade() error {
	config, err := websocket.NewConfig("ws://"+c.address, "http://"+c.address)
	if err != nil {
		return err
	}
	ws, err := websocket.NewClient(config, c.conn)
	if err == nil {
		c.conn = ws
	}
	return err
}

// redisCaller adds each request's ID to a set. The release's name is the server's setting dbfilename.
type redisCaller struct{ connection }

func newRedisCaller(address string) caller { return &redisCaller{connection{address: address}} }

func (c *redisCaller) call(id string) (string, error) {
	lines, err := c.exchange("SADD writes "+id+"\r\nCONFIG GET dbfilename\r\n", 6)
	if err != nil {
		return "", err
	}
	return lines[5], nil
}

// exchange sends inline commands and reads a number of reply lines.
func (c *redisCaller) exchange(commands string, count int) (lines []string, err error) {
	if c.conn != nil && c.closedByServer() {
		c.hangUp()
	}
	if _, err := c.open(); err != nil {
		return nil, err
	}
	if _, err := io.WriteString(c.conn, commands); err != nil {
		return nil, err
	}
	for in := bufio.NewReader(c.conn); len(lines) < count; {
		line, err := in.ReadString('\n')
		if err != nil {
			return nil, err
		}
		if line = strings.TrimSpace(line); strings.HasPrefix(line, "-") {
			return nil, errors.New(line)
		}
		lines = append(lines, line)
	}
	return lines, nil
}

// closedByServer tests an idle connection, as connection pools do before they use one.
func (c *redisCaller) closedByServer() bool {
	err := c.conn.SetReadDeadline(time.Now().Add(time.Millisecond))
	if err == nil {
		_, err = c.conn.Read(make([]byte, 1))
	}
	return !errors.Is(err, os.ErrDeadlineExceeded)
}

// missingWrites returns the IDs that are not in the set.
func missingWrites(address string, ids []string) (missing []string, err error) {
	c := redisCaller{connection{address: address}}
	defer c.hangUp()
	for _, id := range ids {
		lines, err := c.exchange("SISMEMBER writes "+id+"\r\n", 1)
		if err != nil {
			return nil, err
		}
		if lines[0] != ":1" {
			missing = append(missing, id)
		}
	}
	return missing, nil
}
