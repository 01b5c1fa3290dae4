package e2e

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
)

const newcomerPatience = 3 * time.Minute

// newcomer is an ordinary user who has the program and an empty folder.
type newcomer struct {
	t    *testing.T
	home string
	env  []string
	api  *client.Client
	addr string
}

// newNewcomer puts the program into a folder of the home, and the named tools into bin, which is all of the PATH.
func newNewcomer(t *testing.T, folder string, tools ...string) *newcomer {
	home, err := os.MkdirTemp("", "it's new ") // others cannot enter t.TempDir
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := os.RemoveAll(home); err != nil {
			t.Error(err)
		}
	})
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	setUp := exec.Command("sh", append([]string{"-ec", `mkdir -p bin empty "$1"; cp "$0" "$1/starling"; shift
		for tool; do ln -s "$(command -v "$tool")" bin; done
		printf '[commit]\ngpgSign = true\n[user]\nuseConfigOnly = true\n' >.gitconfig
		[ "$(id -u)" != 0 ] || chown -Rh 65534:65534 .`, self, folder}, tools...)...)
	setUp.Dir = home
	if out, err := setUp.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return &newcomer{t: t, home: home, env: []string{"HOME=" + home, "PATH=" + home + "/bin", "TERM=xterm", "GORACE=atexit_sleep_ms=0", "STARLING_ADDR=" + testenv.ClosingServer(t)}}
}

func (n *newcomer) shell(line string) *exec.Cmd {
	ctx, cancel := context.WithTimeout(context.Background(), 5*newcomerPatience)
	n.t.Cleanup(cancel)
	cmd := exec.CommandContext(ctx, "/bin/sh", "-ec", line)
	cmd.Dir, cmd.Env, cmd.SysProcAttr = n.home, n.env, &syscall.SysProcAttr{Setsid: true}
	if os.Geteuid() == 0 {
		cmd.SysProcAttr.Credential = &syscall.Credential{Uid: 65534, Gid: 65534}
	}
	return cmd
}

// run runs a line as a script does, and wants an exit code and a part of what it prints.
func (n *newcomer) run(line string, code int, want string) string {
	n.t.Helper()
	cmd := n.shell(line)
	out, err := cmd.CombinedOutput()
	if cmd.ProcessState.ExitCode() != code || !strings.Contains(string(out), want) || bytes.ContainsRune(out, '\x1b') {
		n.t.Fatalf("%s: %v, want exit %d and %q:\n%s", line, err, code, want, out)
	}
	return string(out)
}

// sitting is a command at a terminal of its own.
type sitting struct {
	t     *testing.T
	cmd   *exec.Cmd
	keys  *os.File
	ended chan struct{}
	mu    sync.Mutex
	shown []byte
}

func (n *newcomer) sit(line string) *sitting {
	person, program := testenv.Terminal(n.t)
	s := &sitting{t: n.t, cmd: n.shell(line), keys: person, ended: make(chan struct{})}
	s.cmd.Stdin, s.cmd.Stdout, s.cmd.Stderr, s.cmd.SysProcAttr.Setctty = program, program, program, true
	if err := errors.Join(unix.IoctlSetWinsize(int(program.Fd()), unix.TIOCSWINSZ, &unix.Winsize{Row: 50, Col: 160}), s.cmd.Start(), program.Close()); err != nil {
		n.t.Fatal(err)
	}
	go func() {
		defer close(s.ended)
		_, _ = io.Copy(s, person) // a terminal ends with EIO
		_ = s.cmd.Wait()          // end looks at the code
	}()
	return s
}

func (s *sitting) Write(p []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.shown = append(s.shown, p...)
	return len(p), nil
}

func (s *sitting) text() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return strings.ReplaceAll(string(s.shown), "\r", "")
}

var colourRE = regexp.MustCompile("\x1b\\[[0-9;]*m")

// await returns the submatches of a pattern once it is shown, in whatever colour.
func (s *sitting) await(pattern string) []string {
	s.t.Helper()
	re, late := regexp.MustCompile(pattern), time.After(newcomerPatience)
	for last := false; !last; {
		select {
		case <-s.ended:
			last = true
		case <-late:
			last = true
		case <-time.After(20 * time.Millisecond):
		}
		if m := re.FindStringSubmatch(colourRE.ReplaceAllString(s.text(), "")); m != nil {
			return m
		}
	}
	s.t.Fatalf("%s does not show %q:\n%s", s.cmd, pattern, s.text())
	return nil
}

func (s *sitting) press(keys string) *sitting {
	if _, err := s.keys.WriteString(keys); err != nil {
		s.t.Error(err)
	}
	return s
}

func (s *sitting) end(code int) string {
	s.t.Helper()
	<-s.ended
	if s.cmd.ProcessState.ExitCode() != code {
		s.t.Errorf("%s: %s, want exit %d:\n%s", s.cmd, s.cmd.ProcessState, code, s.text())
	}
	return s.text()
}

const ctrlC = "\x03"

// begin runs starling dev, and then its three commands as they are printed.
func (n *newcomer) begin(program string) {
	t := n.t
	dev := n.sit("cd empty; exec " + program + " dev --regions 1 --servers 1 --machines 1")
	t.Cleanup(func() { dev.press(ctrlC).end(0) })
	commands := dev.await(`1\. Deploy it\n(.+)\n2\. Change it\n(.+)\n3\. Roll it back\n(.+)\n\nFind its address: (.+)\n`)[1:]
	n.connect(dev)
	for i, want := range []string{"Hello from Starling.", "Hello from Starling.\nHello again.", "Hello from Starling."} {
		n.run(commands[i], 0, "succeeded")
		(&cluster{t: t}).eventually(newcomerPatience, func() error {
			out := n.run(commands[3], 0, "")
			at := regexp.MustCompile(`127\.0\.0\.1 +\d+`).FindString(out)
			if at == "" {
				return errors.New(out)
			}
			if got := get(t.Context(), "http://"+strings.Join(strings.Fields(at), ":")); got != want {
				return fmt.Errorf("after %s it answers %q", commands[i], got)
			}
			return nil
		})
	}
	n.env = append(n.env, "STARLING_ADDR="+n.addr)
}

// connect makes a client for the cluster that dev has started.
func (n *newcomer) connect(dev *sitting) {
	n.addr = dev.await(`export STARLING_ADDR=(.+)\n`)[1]
	var err error
	if n.api, err = client.New(client.Config{Addr: n.addr}); err != nil {
		n.t.Fatal(err)
	}
}

// No Go, no git, no bubblewrap, no root, and the program is not on the PATH.
func TestNothingButTheBinary(t *testing.T) {
	t.Parallel()
	n := newNewcomer(t, "Downloads")
	n.begin("../Downloads/starling")
	n.run("Downloads/starling dev --workers 1", exitFailed, "workers need git")
}

// As after go install, with git; then what a person and a script go on to do in that world.
func TestFirstTenMinutes(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	n := newNewcomer(t, "bin", "git")
	n.begin("starling")
	n.env = append(n.env, "PATH="+n.home+"/bin:/usr/local/bin:/usr/bin:/bin")
	n.pipes()
	n.hints()
	n.colours()
	n.interrupts()
	n.run(`starling operator snapshot save - | starling operator snapshot restore -`, 0, "region r1")
}

func (n *newcomer) pipes() {
	n.run(`sed 's/^ *switch .*/&\nstrategy { approval = true }/' empty/.starling/dev/example/starling.hcl >Appfile`, 0, "")
	n.run(`cat Appfile | starling plan example --file -`, exitChange, "deploy.strategy.approval")
	n.run(`starling plan example --file Appfile`, exitChange, "deploy.strategy.approval")
	n.run(`cat Appfile | starling app apply -`, 0, "deploy.strategy.approval")
	n.run(`echo '{"app": {"other": {"deploy": {"targets": "role == web"}}}}' | tee other.txt | starling app apply -; starling app apply other.txt`, 0, "app other")
	n.run(`echo x | starling secret set other KEY --file -`, 0, "KEY is set")
	n.run(`cd empty/.starling/dev/r1-server-1; starling agent validate - <agent.hcl`, 0, "valid for r1-server-1")
	n.run(`starling agent --config -`, exitUsage, "specify a file")
	n.run(`starling audit enable --max-age 30d`, 0, "for 30 days")
	(&cluster{t: n.t}).eventually(newcomerPatience, func() error { // the leader signs in its own time
		return n.shell(`starling audit export - | starling audit verify - --ca empty/.starling/dev/r1-server-1/ca.pem`).Run()
	})
}

func (n *newcomer) hints() {
	for line, want := range map[string]string{
		"node status app": "node list", "node drain app": "node list", "why example --machine nobody": "node list", "logs example --node nobody": "node status",
		"app show machine": "app list", "deploy nothing --ref main": "app list", "why nothing": "app list", "why other": "deploy other",
		"status d-aaaaaaaaaaaa": "status --all", "cancel d-aaaaaaaaaaaa": "status --all", "rollback example --to 99": "app releases",
		"secret delete example NOTHING": "secret list", "region show nowhere": "region list", "webhook delete app": "webhook list", "notify delete app": "notify list",
		"node token revoke nothing": "node token list", "acl token revoke nothing": "acl token list", "operator raft remove-peer nobody": "operator raft list-peers",
		"operator gossip rotate-cell nothing": "cell list", "artifact inspect sha256:" + strings.Repeat("1", 64): "artifact list",
	} {
		if _, errs, code := cli(n.t, append(strings.Fields(line), "--addr", n.addr)...); code == 0 || !strings.Contains(errs, "\nhint: starling "+want) {
			n.t.Errorf("%s: exit %d, want a hint at %q: %s", line, code, want, errs)
		}
	}
}

func (n *newcomer) colours() {
	const line = "starling status --all; starling node drian"
	table := func(text string) []string { return strings.Split(text, "\n")[:4] }
	piped, painted := n.run(line, exitUsage, "succeeded"), n.sit(line).end(exitUsage)
	if !strings.Contains(painted, "\x1b[32msucceeded") || !strings.Contains(painted, "\x1b[31mstarling:") || !slices.Equal(table(colourRE.ReplaceAllString(painted, "")), table(piped)) {
		n.t.Errorf("a terminal shows %q, a pipe has %q", painted, piped)
	}
	for _, setting := range []string{"NO_COLOR=1", "TERM=dumb"} {
		if shown := n.sit("export " + setting + "; " + line).end(exitUsage); strings.Contains(shown, "\x1b") {
			n.t.Errorf("%s: %q", setting, shown)
		}
	}
}

// interrupts presses Ctrl-C on deployments that await approval. One is cancelled as it says, the other approved by a script.
func (n *newcomer) interrupts() {
	interrupted := func(terminal string) (id, cancel string) {
		s := n.sit("TERM=" + terminal + " exec starling deploy example --ref main --addr " + n.addr)
		s.await("awaiting_approval")
		if shown := s.press(ctrlC).end(exitInterrupted); strings.Contains(shown, "\x1b") == (terminal == "dumb") {
			n.t.Errorf("TERM=%s: %q", terminal, shown)
		}
		m := s.await(`deployment (\S+) continues\n +to see it: (.+)\n +to cancel it: (.+ --addr .+)\n`)
		n.run(m[2], 0, m[1]+" awaiting_approval")
		return m[1], m[3]
	}
	id, cancel := interrupted("xterm")
	n.completes(id)
	asked := n.sit("exec starling approve " + id)
	asked.await(`roll out\? \[y/N\]`)
	asked.press(ctrlC).end(exitFailed)
	n.run(cancel, 0, id+" is cancelled")

	id, _ = interrupted("dumb")
	if shown := n.sit("starling approve " + id + " </dev/null").end(0); strings.Contains(shown, "[y/N]") {
		n.t.Errorf("/dev/null is asked: %s", shown)
	}
	if d, err := n.api.Wait(n.t.Context(), id, 50*time.Millisecond, nil); err != nil || d.Phase != starling.PhaseSucceeded {
		n.t.Errorf("%+v, %v", d, err)
	}
}

// completes presses Tab in shells that are set up as the manual says. id is the one deployment under way.
func (n *newcomer) completes(id string) {
	page, err := os.ReadFile("../docs/api.md")
	if err != nil {
		n.t.Fatal(err)
	}
	for shell, start := range map[string][2]string{"bash": {"bash --norc", ". /usr/share/bash-completion/bash_completion"}, "zsh": {"zsh -f", "autoload compinit; compinit -uD"}} {
		setUp := regexp.MustCompile("`(source .* completion " + shell + ".*?)`").FindSubmatch(page)
		if setUp == nil {
			n.t.Fatalf("the manual does not know %s", shell)
		}
		if out, code := sh(n.t, start[0]+" -c '"+start[1]+"'"); code != 0 {
			n.t.Run("completion in "+shell, func(t *testing.T) { t.Skipf("not installed: %s", out) })
			continue
		}
		s := n.sit("PS1='ready> ' exec " + start[0])
		s.await("ready> ")
		s.press(fmt.Sprintf("set -o emacs; %s; %s; echo set$?\n", start[1], setUp[1])).await(`(?s)set0.*ready> `)
		for typed, want := range map[string]string{
			"deploy e": "deploy example", "cancel ": "cancel " + id, "node drain r": "node drain r1-machine-1",
			"logs other --node ": "logs other --node r1-machine-1", "app apply App": "app apply Appfile",
		} {
			s.press("starling " + typed + "\t\x01echo got$? \n").await(`(?s)got0 starling ` + want + `\n.*ready> `) // Ctrl-A: the line is shown, not run
		}
		s.press("exit\n").end(0)
	}
	n.run("starling __complete node drain r1-machine-1", 0, "r1-machine-1\n")
}
