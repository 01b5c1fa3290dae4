package worker

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"
)

func TestGitFailuresAreRetriedUnlessKnownToBePermanent(t *testing.T) {
	const (
		ssh   = "\nfatal: Could not read from remote repository.\n\nPlease make sure you have the correct access rights\nand the repository exists.\n"
		https = "fatal: unable to access 'https://git.example/shop/': "
	)
	for retried, messages := range map[bool][]string{
		true: {
			"",
			"GitLab: Failed to authorize your Git request: internal API unreachable" + ssh,
			"Unauthorized use is not allowed.\nConnection closed by 192.0.2.1 port 22" + ssh,
			"remote: fatal: No space left on device\nfatal: early EOF",
			"remote: aborting due to possible repository corruption on the remote side.", // also if pack-objects is killed
			"remote: upstream: permission denied\n" + https + "The requested URL returned error: 503",
			"remote: Rate limit exceeded\n" + https + "The requested URL returned error: 403",
			https + "The requested URL returned error: 499",
			"fatal: protocol error: bad line length character: <htm",
		},
		false: {
			"remote: The project you were looking for could not be found or you don't have permission to view it." + ssh,
			"remote: You are not allowed to download code from this project." + ssh,
			"remote: A repository for this project does not exist yet." + ssh,
			"remote: Your SSH key has expired." + ssh,
			"Gitea: Cannot find repository: acme/shop" + ssh,
			"Gitea: Deploy Key: 1:ci is not authorized to read acme/shop." + ssh,
			"ssh: Could not resolve hostname git.example: Name or service not known" + ssh,
			"ssh -oBatchMode=yes: 1: ssh: not found" + ssh,
			"fatal: could not read Username for 'https://git.example': terminal prompts disabled",
			"fatal: couldn't find remote ref refs/heads/other",
			"fatal: bad config line 1 in file .gitconfig",
			"fatal: transport 'http' not allowed",
			"fatal: write error: No space left on device",
			"[0a1b] Object does not exist: [404] Object does not exist",
			https + "CONNECT tunnel failed, response 407",
			https + "The requested URL returned error: 410",
		},
	} {
		for _, message := range messages {
			if new(git).isOutage(t.Context(), message) != retried {
				t.Errorf("want retried = %v: %s", retried, message)
			}
		}
	}
}

func TestErrorPacketIsRetried(t *testing.T) {
	host := serveTCP(t, func(c *net.TCPConn) {
		const packet = "ERR back in a moment"
		_, _ = fmt.Fprintf(c, "%04x%s", len(packet)+4, packet)
		_, _ = io.Copy(io.Discard, c)
	})
	c := newCheckout(t, newRig(t, SandboxOff), source{repo: overGit + host + "/repo", ref: "main"})
	if _, err := c.run(t.Context()); err == nil || !hasRetried(c.out) {
		t.Errorf("got %v with the log:\n%s", err, c.out.finish())
	}
}

func TestHTTPSHostMayBeSlowButNotSilent(t *testing.T) {
	asUser(t, "")
	host := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_ = http.NewResponseController(w).Flush()
		<-r.Context().Done()
	}))
	defer host.Close()
	trustServer(t, host)
	c := newCheckout(t, newRig(t, SandboxOff), source{repo: host.URL + "/repo", ref: "main"})
	if got, err := c.git.call(t.Context(), gitCall{dir: t.TempDir(), url: c.repo}, "config", "http.lowSpeedTime"); got != "0\n" {
		t.Errorf("curl enforces a minimum speed: %q, %v", got, err)
	}
	c.git.stallTimeout = 50 * time.Millisecond
	if _, err := c.run(t.Context()); err == nil || !hasRetried(c.out) {
		t.Errorf("got %v with the log:\n%s", err, c.out.finish())
	}
}
