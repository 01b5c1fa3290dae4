package e2e

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/internal/devcluster"
	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// counts deploys an app that counts aloud, and knows a secret.
func (c *cluster) counts(api *client.Client, machines int) {
	t := c.t
	t.Helper()
	dir := t.TempDir()
	script := "#!/bin/sh\necho \"the password is $DB_PASSWORD\"\ni=0\nwhile :; do i=$((i+1)); echo \"$STARLING_NODE counts $i\"; sleep 0.05; done\n"
	if err := os.WriteFile(filepath.Join(dir, "run.sh"), []byte(script), 0o755); err != nil {
		t.Fatal(err)
	}
	app := starling.App{Name: "shop", Deploy: starling.DeploySpec{Run: []string{"./run.sh"}, Secrets: []string{"DB_PASSWORD"}, Env: map[string]string{"COLOUR": "green"}}}
	app.SetDefaults()
	c.apply(api, app)
	if _, err := api.SetSecret(t.Context(), "shop", "DB_PASSWORD", []byte("correct-horse")); err != nil {
		t.Fatal(err)
	}
	record, err := push(t, api, "shop", dir)
	if err != nil {
		t.Fatal(err)
	}
	c.succeeds(api, c.submit(api, starling.Submission{App: "shop", Artifact: record.Digest}), machines)
}

// counted are the last numbers of each machine. A number that is missing, or comes twice, is an error.
type counted struct {
	mu   sync.Mutex
	last map[string]int
	err  error
}

func (n *counted) add(o *starling.Output) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.last == nil {
		n.last = map[string]int{}
	}
	for line := range strings.Lines(o.Text) {
		name, number, ok := strings.Cut(strings.TrimSuffix(line, "\n"), " counts ")
		i, err := strconv.Atoi(number)
		switch {
		case !ok:
			continue
		case err != nil || name != o.Machine:
			n.err = fmt.Errorf("%s says %q", o.Machine, line)
		case n.last[name] != 0 && i != n.last[name]+1:
			n.err = fmt.Errorf("%s: %d after %d", name, i, n.last[name])
		}
		n.last[name] = i
	}
}

// What apps print in two regions is followed from one server, and no line is lost or told twice when an agent restarts.
func TestOutputIsFollowed(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	c := inProcess(t, devcluster.Size{Regions: 2, Servers: 1, Caches: 1, Machines: 4})
	api := c.apis["r1"]
	c.counts(api, 4)

	var whole strings.Builder
	machines := map[string]bool{}
	if err := api.AppOutput(t.Context(), starling.OutputQuery{App: "shop", Tail: starling.MaxTailLines}, func(o starling.Output) error {
		whole.WriteString(o.Text + o.Note)
		if o.Text != "" {
			machines[o.Region+"/"+o.Machine] = true
		}
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	if len(machines) != 4 || strings.Count(whole.String(), "the password is ***") != 4 || strings.Contains(whole.String(), "correct-horse") {
		t.Errorf("output of %v: %s", machines, whole.String())
	}

	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var numbers counted
	over := make(chan error, 1)
	go func() {
		over <- api.AppOutput(ctx, starling.OutputQuery{App: "shop", Tail: 1, Follow: true}, func(o starling.Output) error {
			numbers.add(&o)
			return nil
		})
	}()
	reach := func(more int) {
		t.Helper()
		var from map[string]int
		c.eventually(40*time.Second, func() error {
			numbers.mu.Lock()
			defer numbers.mu.Unlock()
			if numbers.err != nil {
				t.Fatal(numbers.err)
			}
			if len(numbers.last) < 4 {
				return fmt.Errorf("heard of %v", numbers.last)
			}
			if from == nil {
				from = maps.Clone(numbers.last)
			}
			for name, n := range numbers.last {
				if n < from[name]+more {
					return fmt.Errorf("%s has only come to %d from %d", name, n, from[name])
				}
			}
			return nil
		})
	}
	reach(10)
	away := c.w.WithRole(starling.RoleMachine)[0]
	c.end(away.Name)
	time.Sleep(time.Second)
	c.run(away)
	reach(30)
	cancel()
	if err := <-over; !errors.Is(err, context.Canceled) {
		t.Errorf("following ended with %v", err)
	}

	// The command line, for one machine and for all.
	addr := "http://" + c.w.Named("r1-server-1").HTTP
	if out := mustCLI(t, "logs", "shop", "--addr", addr, "--node", away.Name, "--tail", "2"); strings.Count(out, "\n") != 2 || !strings.HasPrefix(out, away.Name+" counts ") {
		t.Errorf("two lines of one machine: %q", out)
	}
	if out := mustCLI(t, "logs", "shop", "--addr", addr, "--tail", "1"); strings.Count(out, "\n") != 4 || !strings.Contains(out, away.Name+": "+away.Name+" counts ") {
		t.Errorf("a line of each machine: %q", out)
	}
	for _, bad := range []struct {
		args []string
		want string
	}{
		{[]string{"logs", "nope"}, "nope is neither an app nor a deployment"},
		{[]string{"logs", "shop", "--node", "nope"}, `machine "nope"`},
		{[]string{"logs", "shop", "--tail", "-1"}, "tail: -1 lines"},
		{[]string{"run", "shop"}, "specify an app and a command"},
		{[]string{"run", "nope", "--", "ls"}, `app "nope": not found`},
	} {
		if _, errs, code := cli(t, append([]string{bad.args[0], "--addr", addr}, bad.args[1:]...)...); code == 0 || !strings.Contains(errs, bad.want) {
			t.Errorf("%v: exit %d: %s", bad.args, code, errs)
		}
	}
}

// A command runs once beside an app, in the same region or another.
func TestRunBesideAnApp(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	c := inProcess(t, devcluster.Size{Regions: 2, Servers: 1, Caches: 1, Machines: 2})
	api := c.apis["r1"]
	c.counts(api, 2)
	for i := range 4 { // by a server of either region, which passes the request on to the app's home or does not
		m, api := c.w.WithRole(starling.RoleMachine)[i%2], c.apis[[]string{"r1", "r2"}[i/2]]
		var out, errs strings.Builder
		ask := starling.RunRequest{Machine: m.Name, Command: []string{"sh", "-c",
			"echo $STARLING_NODE $COLOUR $DB_PASSWORD; ls; cat; echo complaint >&2; exit 7"}}
		ended, err := api.Run(t.Context(), "shop", ask, strings.NewReader("from standard input\n"), &out, &errs)
		if err != nil {
			t.Fatal(err)
		}
		if want := m.Name + " green ***\nrun.sh\nfrom standard input\n"; out.String() != want || errs.String() != "complaint\n" || *ended != (starling.RunEnded{Status: 7, Masked: true}) {
			t.Errorf("%s: %+v, output %q, want %q, errors %q", m.Name, ended, out.String(), want, errs.String())
		}
	}
	addr := "http://" + c.w.Named("r2-server-1").HTTP
	binary := "\x00\xff\x7f caf\xc3"
	if out, errs, code := cli(t, "run", "shop", "--addr", addr, "--", "printf", `\000\377\177 caf\303`); out != binary || errs != "" || code != 0 {
		t.Errorf("bytes that are no text: %q, %s, exit %d", out, errs, code)
	}
	if out, errs, code := cli(t, "run", "shop", "--addr", addr, "--", "sh", "-c", `printf '\000%s' "$DB_PASSWORD"`); out != "\x00***" || code != 1 || !strings.Contains(errs, "not exact") {
		t.Errorf("binary output with a secret: %q, %s, exit %d", out, errs, code)
	}
	if out, errs, code := cli(t, "run", "shop", "--addr", addr, "--", "printenv", "DB_PASSWORD"); out != "***\n" || code != 0 || !strings.Contains(errs, "base64") {
		t.Errorf("text with a secret: %q, %s, exit %d", out, errs, code)
	}
	if _, errs, code := cli(t, "run", "shop", "--addr", addr, "--", "no-such-program"); code != 127 || !strings.Contains(errs, "no-such-program") {
		t.Errorf("a program that is missing: exit %d: %s", code, errs)
	}
	if _, errs, code := cli(t, "run", "shop", "--addr", addr, "--timeout", "300ms", "--", "sleep", "1000"); code != 128+15 || !strings.Contains(errs, "timed out after 300ms") {
		t.Errorf("a command that takes too long: exit %d: %s", code, errs)
	}

	// Whoever leaves takes the command along.
	mark := filepath.Join(t.TempDir(), "mark")
	ctx, cancel := context.WithCancel(t.Context())
	go func() {
		for ctx.Err() == nil {
			if _, err := os.Stat(mark); err == nil {
				cancel()
			}
			time.Sleep(10 * time.Millisecond)
		}
	}()
	_, err := api.Run(ctx, "shop", starling.RunRequest{Command: []string{"sh", "-c", "trap 'echo over >" + mark + "; exit' TERM; echo >" + mark + "; while :; do sleep 0.05; done"}}, nil, &strings.Builder{}, &strings.Builder{})
	if !errors.Is(err, context.Canceled) {
		t.Errorf("a command that was left: %v", err)
	}
	c.eventually(10*time.Second, func() error {
		if b, err := os.ReadFile(mark); err != nil || !strings.Contains(string(b), "over") {
			return fmt.Errorf("the command goes on: %q, %w", b, err)
		}
		return nil
	})

	events := 0
	watching, stop := context.WithTimeout(t.Context(), testenv.Patience(t, 5*time.Second))
	defer stop()
	_ = api.Events(watching, "0.0", func(e client.ServerEvent) error {
		if e.Type == starling.EventAppRan {
			if events++; e.App != "shop" || !strings.Contains(e.Detail, " on r") || strings.Contains(e.Detail, "complaint") {
				t.Errorf("%+v", e)
			}
		}
		if events == 8 {
			return errors.New("enough")
		}
		return nil
	})
	if events != 8 {
		t.Errorf("%d commands were noted", events)
	}
}
