package imageapps

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os/exec"
	"strings"
	"testing"
	"time"
)

const requestTimeout = time.Minute

// client keeps its connection until close, and never retries.
type client struct {
	call  func(id string) (version string, err error)
	close func()
}

// packagedCommand runs a program of the unpacked packages.
func packagedCommand(t *testing.T, pattern string, args ...string) *exec.Cmd {
	cmd := command(t, "chroot", append([]string{*root, "/" + packaged(t, pattern)[0]}, args...)...)
	cmd.Env = []string{}
	return cmd
}

func failedClient(err error) client {
	return client{func(string) (string, error) { return "", err }, func() {}}
}

// errLastAnswer accompanies a good answer after which the client must connect again.
var errLastAnswer = errors.New("last answer on this connection")

// connectTCP returns a client that formats the ID into request, and reads the version with read.
func connectTCP(port int, request string, read func(*bufio.Reader) (string, error)) client {
	conn, err := net.DialTimeout("tcp", fmt.Sprint("127.0.0.1:", port), requestTimeout)
	if err != nil {
		return failedClient(err)
	}
	answers := bufio.NewReader(conn)
	return client{func(id string) (string, error) {
		if err := conn.SetDeadline(time.Now().Add(requestTimeout)); err != nil {
			return "", err
		}
		if _, err := fmt.Fprintf(conn, request, id); err != nil {
			return "", err
		}
		return read(answers)
	}, func() { conn.Close() }}
}

func connectHTTP(_ *testing.T, port int) client {
	return connectTCP(port, "GET /?id=%s HTTP/1.1\r\nHost: localhost\r\n\r\n", func(r *bufio.Reader) (string, error) {
		response, err := http.ReadResponse(r, nil)
		if err != nil {
			return "", err
		}
		defer response.Body.Close()
		body, err := io.ReadAll(response.Body)
		if response.StatusCode != http.StatusOK {
			return "", fmt.Errorf("%s: %s", response.Status, body)
		}
		if err == nil && response.Close {
			err = errLastAnswer
		}
		return string(body), err
	})
}

func connectRedis(_ *testing.T, port int) client {
	return connectTCP(port, "SET %s 1\r\nCONFIG GET syslog-ident\r\n", func(r *bufio.Reader) (version string, err error) {
		_, err = fmt.Fscanf(r, "+OK\n*2\n$12\nsyslog-ident\n$2\n%s\n", &version)
		return version, err
	})
}

func redisKeys(t *testing.T, port int) string {
	return output(t, packagedCommand(t, "usr/bin/redis-cli", "-h", "127.0.0.1", "-p", fmt.Sprint(port), "KEYS", "*"))
}

// connectFastCGI connects for each request, as web servers do by default.
func connectFastCGI(t *testing.T, port int) client {
	return client{func(id string) (string, error) {
		cmd := packagedCommand(t, "usr/bin/cgi-fcgi", "-bind", "-connect", fmt.Sprint("127.0.0.1:", port))
		cmd.Env = []string{"REQUEST_METHOD=GET", "SCRIPT_FILENAME=/app/index.php", "SCRIPT_NAME=/?id=" + id}
		out, err := cmd.CombinedOutput()
		_, body, complete := strings.Cut(string(out), "\r\n\r\n")
		if err != nil || !complete {
			return "", fmt.Errorf("cgi-fcgi: %s: %q", cmd.ProcessState, out)
		}
		return body, nil
	}, func() {}}
}

func psql(t *testing.T, port int, password string, args ...string) *exec.Cmd {
	url := fmt.Sprintf("postgres://postgres:%s@127.0.0.1:%d/postgres?sslmode=disable&gssencmode=disable", password, port)
	return packagedCommand(t, "usr/lib/postgresql/*/bin/psql", append(args, "-XAtq", "-v", "ON_ERROR_STOP=1", url)...)
}

func connectPostgres(t *testing.T, port int) client {
	cmd := psql(t, port, password)
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	in, inErr := cmd.StdinPipe()
	out, outErr := cmd.StdoutPipe()
	if err := errors.Join(inErr, outErr, cmd.Start()); err != nil {
		return failedClient(err)
	}
	end := func() {
		in.Close()
		_ = cmd.Wait() // call reports failures
	}
	return client{func(id string) (version string, err error) {
		// SHOW runs only after the INSERT is committed.
		if _, err = fmt.Fprintf(in, "INSERT INTO writes VALUES ('%s');\nSHOW cluster_name;\n", id); err == nil {
			_, err = fmt.Fscanln(out, &version)
		}
		if err != nil {
			end()
			return "", fmt.Errorf("%w: %q", err, &stderr)
		}
		return version, nil
	}, end}
}

func postgresRows(t *testing.T, port int) string {
	return output(t, psql(t, port, password, "-c", "SELECT id FROM writes"))
}

// refusesWrongPassword fails if clients of the public port appear to come from the container's loopback interface.
func refusesWrongPassword(t *testing.T, port int) {
	out, err := psql(t, port, "wrong", "-c", "SELECT inet_client_addr()").CombinedOutput()
	if !bytes.Contains(out, []byte("password authentication failed")) {
		t.Errorf("a wrong password was not refused: %v: %s", err, out)
	}
}
