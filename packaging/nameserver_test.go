package packaging

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"sync"
)

// lateNameServer boots all hosts at new addresses, so that they can find each other only by name, and starts DNS later.
func (c *campaign) lateNameServer(hosts []*host) string {
	if c.stopNameServer != nil {
		c.stopNameServer()
	}
	for _, h := range hosts {
		h.run(`echo "nameserver ` + c.own.addr + `" >/etc/resolv.conf
			sed -i -E '/^(join|servers) *=/d' /etc/starling/*.hcl
			for file in /etc/starling/*.hcl; do
				if grep -q join_token_file $file; then echo 'servers = ["servers.test:7471"]'; else echo 'join = ["servers.test:7472"]'; fi >>$file
			done`)
	}
	cutPower(hosts)
	for _, h := range hosts {
		h.addr = c.newAddr()
	}
	powerOn(hosts)
	lasted := c.last()
	machine := hosts[3]
	c.own.await("curl -sS -m 1 http://"+machine.addr+":8080/", c.page)
	machine.await("journalctl --unit starling-machine --since @$(stat -c %Y /proc/1)", "servers.test")
	if c.own.check("curl -sS -m 1 http://"+machine.addr+":8081/", []string{c.secret}) == nil {
		c.t.Error("the machine has found a server without DNS, so this fault shows nothing")
	}
	var urls []string
	for _, h := range hosts[:3] {
		urls = append(urls, "https://"+h.addr+":7470")
	}
	c.own.run("unset STARLING_SERVERS; export STARLING_ADDR=" + strings.Join(urls, ","))
	c.startNameServer("servers.test", hosts[:3])
	return lasted
}

// startNameServer serves one name on the hosts' network, and forwards nothing.
func (c *campaign) startNameServer(name string, hosts []*host) {
	args := []string{"--target", c.own.pid, "--net", "dnsmasq", "--keep-in-foreground", "--conf-file=/dev/null", "--pid-file", "--no-resolv", "--no-hosts", "--local=/test/"}
	for _, h := range hosts {
		args = append(args, fmt.Sprintf("--host-record=%s,%s", name, h.addr))
	}
	ctx, cancel := context.WithCancel(c.t.Context())
	cmd := exec.CommandContext(ctx, "nsenter", args...)
	cmd.Stderr = os.Stderr
	if err := cmd.Start(); err != nil {
		c.t.Fatal(err)
	}
	c.stopNameServer = sync.OnceFunc(func() {
		cancel()
		_ = cmd.Wait() // it reports the cancellation
	})
	c.t.Cleanup(c.stopNameServer)
}
