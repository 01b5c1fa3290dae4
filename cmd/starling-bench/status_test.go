package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/starlingdeploy/starling/bench/trial"
	"github.com/starlingdeploy/starling/internal/testenv"
)

func TestStatusAndExitCode(t *testing.T) {
	slow, lost := errors.New("too slow"), errors.New("lost a file")
	missed := []string{trial.Miss(slow.Error())}
	for name, c := range map[string]struct {
		out    trial.Outcome
		err    error
		status trial.Status
		codes  [3]int // without the flag, with 0, with 3
	}{
		"correct":          {status: trial.StatusOK},
		"reported miss":    {trial.Outcome{Missed: missed}, nil, trial.StatusMissed, [3]int{0, 0, 3}},
		"failing miss":     {trial.Outcome{Missed: missed, MissError: slow}, nil, trial.StatusMissed, [3]int{1, 0, 3}},
		"wrong and missed": {trial.Outcome{Missed: missed, Broken: lost}, nil, trial.StatusWrong, [3]int{1, 1, 1}},
		"ended as wrong":   {err: trial.Wrong(lost), status: trial.StatusWrong, codes: [3]int{1, 1, 1}},
		"cannot start":     {err: os.ErrPermission, status: trial.StatusIncomplete, codes: [3]int{1, 1, 1}},
	} {
		c.out.Result = map[string]int{"figure": 1}
		scenarios := trial.Registry{func() *trial.Scenario {
			s := trial.New("mock", "A fixed outcome")
			s.Verifies = true
			s.Run = func(context.Context, trial.Progress) (*trial.Outcome, error) { return &c.out, c.err }
			return s
		}}
		for i, flags := range [][]string{nil, {"--missed-exit-code=0"}, {"--missed-exit-code=3"}} {
			for _, fromFile := range []bool{false, true} {
				stdout, stderr, code := runMock(t, scenarios, fromFile, flags)
				if code != c.codes[i] || !strings.HasSuffix(stderr, "status: "+c.status.Text()+"\n") || strings.Count(stderr, missed[0]) != len(c.out.Missed) {
					t.Errorf("%s %v, file %t: exit code %d, %q", name, flags, fromFile, code, stderr)
				}
				if c.status == trial.StatusIncomplete && !fromFile && len(stdout) == 0 {
					continue
				}
				var got struct{ Status trial.Status }
				if err := json.Unmarshal(stdout, &got); err != nil || got.Status != c.status {
					t.Errorf("%s %v, file %t: %v: %s", name, flags, fromFile, err, stdout)
				}
			}
		}
	}
}

func runMock(t *testing.T, scenarios trial.Registry, fromFile bool, flags []string) (stdout []byte, stderr string, code int) {
	t.Helper()
	log, err := os.Create(filepath.Join(t.TempDir(), "stderr"))
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	m := newMeter(log)
	cmd, args := newScenario(scenarios.All()[0], m), append([]string{"--json"}, flags...)
	if fromFile {
		cmd, args = newRun(scenarios, m), append(args, testenv.WriteFile(t, "plan.hcl", `scenario "mock" { repeat = 1 }`))
	}
	var out bytes.Buffer
	cmd.SilenceErrors, cmd.SilenceUsage = true, true
	cmd.SetOut(&out)
	cmd.SetArgs(args)
	code = exitCode(cmd.ExecuteContext(t.Context()))
	m.close()
	text, err := os.ReadFile(log.Name())
	if err != nil {
		t.Fatal(err)
	}
	return out.Bytes(), string(text), code
}
