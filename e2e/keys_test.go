package e2e

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/devcluster"
	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/node"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/webhook"
)

// cellKeysOf returns the keys that a machine gossips with; none while their file is being written.
func cellKeysOf(p *devcluster.Proc) (keys []string) {
	files, _ := filepath.Glob(filepath.Join(filepath.Dir(p.Config), "data", "cells", "*", "keyring.json"))
	for _, name := range files {
		if text, err := os.ReadFile(name); err != nil || json.Unmarshal(text, &keys) != nil {
			return nil
		}
	}
	return keys
}

// oneCellKeyBut waits until machines have one key, another than old.
func (c *cluster) oneCellKeyBut(old string, machines ...*devcluster.Proc) (key string) {
	c.t.Helper()
	c.eventually(2*time.Minute, func() error {
		key = ""
		for _, p := range machines {
			keys := cellKeysOf(p)
			if len(keys) != 1 || keys[0] == old || key != "" && keys[0] != key {
				return fmt.Errorf("%s has not the cell's new key alone", p.Name)
			}
			key = keys[0]
		}
		return nil
	})
	return key
}

func TestRegionsGossipKeyRotates(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	doc := readManualOf(t, "certificates.md", "The gossip key")
	c := asProcesses(t, devcluster.Size{Regions: 1, Servers: 1, Caches: 1, Workers: 1, Enrol: true})
	api := c.apis["r1"]
	server, cache, worker := c.w.WithRole(starling.RoleServer)[0], c.w.WithRole(starling.RoleCache)[0], c.w.WithRole(starling.RoleWorker)[0]
	first, second := c.newcomer("first"), c.newcomer("second")
	c.cells(api, func(sizes []int) bool { return sum(sizes) == 2 })
	shop := c.shopWithSecrets(api, "role == web")
	for name, value := range map[string]string{"DB_PASSWORD": "correct-horse", "tls.key": "battery-staple"} {
		if _, err := api.SetSecret(t.Context(), "shop", name, []byte(value)); err != nil {
			t.Fatal(err)
		}
	}
	cfg, err := node.Load([]string{server.Config})
	if err != nil {
		t.Fatal(err)
	}
	const keyring = "starling operator gossip keyring "
	oldKey, oldCellKey := cfg.Gossip.Key, cellKeysOf(first)[0]
	newKey := strings.TrimSpace(doc.run(keyring+"generate > new.key", "> new.key", ""))
	with := []string{"new.key", testenv.WriteFile(t, "new.key", newKey+"\n"), "old.key", testenv.WriteFile(t, "old.key", oldKey), "keyring", "keyring --addr=http://" + server.HTTP}
	step := func(command string, code int, says string) { // again, as it says, if a member was slow to answer
		t.Helper()
		c.eventually(time.Minute, func() error {
			out, errs, got := doc.try(keyring+command, with...)
			if out = strings.Join(strings.Fields(out+errs), " "); got != code || !strings.Contains(out, says) {
				return fmt.Errorf("%s: exit %d, want %d with %q: %s", command, got, code, says, out)
			}
			if strings.Contains(out, newKey) || strings.Contains(out, oldKey) {
				t.Errorf("%s shows a key", command)
			}
			return nil
		})
	}

	backup, addr := filepath.Join(t.TempDir(), "backup"), "--addr=http://"+server.HTTP
	c.succeeds(api, c.submit(api, shop), 2) // a restore would keep an app that first ran after the backup
	mustCLI(t, "operator", "snapshot", "save", backup, addr)

	editAgentFile(t, cache, oldKey, newKey)
	testenv.WantLines(t, doc.run(reloadLine, usualAgentFile, cache.Config), "warning: the agent file specifies gossip key", "keyring install")
	step("list", 0, "agent files of "+cache.Name+":")
	step("use new.key", exitFailed, "install it first")
	step("remove old.key", exitFailed, "use another first")

	if err := worker.Signal(syscall.SIGTERM, time.Minute); err != nil { // it misses all of it
		t.Fatal(err)
	}
	step("install new.key", 0, "2/2 0/2 1/2")
	step("use new.key", 0, "2/2 2/2 1/2")
	editAgentFile(t, server, oldKey, newKey)
	if out := doc.run(reloadLine, usualAgentFile, server.Config); out != "taken: gossip.key\n" {
		t.Error(out)
	}
	step("list", 0, "2/2 2/2 2/2")
	step("remove old.key", 0, "2/2 2/2 2/2 warning: unreachable, and will miss key changes: "+worker.Name)

	// With nothing but the new key, a member joins, a machine enrols, and secrets of before are opened.
	third := c.newcomer("third")
	editAgentFile(t, worker, oldKey, newKey)
	c.again(worker)
	c.awaitLog(worker, "keyring.json and restart")
	c.kill(worker)
	if err := os.Remove(filepath.Join(filepath.Dir(worker.Config), "data", "keyring.json")); err != nil {
		t.Fatal(err)
	}
	c.again(worker)
	step("list", 0, "3/3 3/3 3/3")
	rotated := c.oneCellKeyBut(oldCellKey, first, second, third)
	c.cells(api, func(sizes []int) bool { return sum(sizes) == 3 })
	c.succeeds(api, c.submit(api, shop), 3)
	c.sees("correct-horse", "battery-staple", "first", "second", "third")

	// A backup from before has the secrets under the old key. The cell keeps its key and its newer machine.
	mustCLI(t, "operator", "snapshot", "restore", backup, addr)
	c.cells(api, func(sizes []int) bool { return sum(sizes) == 3 })
	if c.oneCellKeyBut(oldCellKey, first, second, third) != rotated {
		t.Error("the restore changed the cell's key")
	}
	if _, errs, code := cli(t, "operator", "reseal", addr); code == 0 || !strings.Contains(errs, "DB_PASSWORD") {
		t.Errorf("exit %d: %s", code, errs)
	}
	with[1] = oldKey
	step("install new.key", 0, "3/3 0/3 0/3")
	testenv.WantLines(t, mustCLI(t, "operator", "reseal", addr), "2 sealed anew")
	for _, p := range c.w.Procs {
		if c.count(p, newKey)+c.count(p, oldKey) > 0 {
			t.Errorf("%s has logged a key", p.Name)
		}
	}
}

func TestHookSecretsOverlap(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	doc := readManualOf(t, "certificates.md", "Secrets of webhooks and sinks")
	c := inProcess(t, devcluster.Size{Regions: 1, Servers: 1, Together: true})
	api, addr, ctx := c.apis["r1"], "http://"+c.w.Procs[0].HTTP, t.Context()
	rotate := func(command string, with ...string) string {
		t.Helper()
		_, secret, _ := strings.Cut(doc.run(command, append(with, "rotate", "rotate --addr="+addr)...), "only now: ")
		return strings.TrimSpace(secret)
	}
	hook, err := api.CreateWebhook(ctx, starling.NewWebhook{Name: "github", Kind: starling.WebhookGeneric})
	if err != nil {
		t.Fatal(err)
	}
	answers := func(status int, secrets ...string) {
		t.Helper()
		body := `{"repository": "https://git.example/x", "ref": "refs/heads/main", "sha": "` + strings.Repeat("a", 40) + `"}`
		for i, secret := range secrets {
			req, err := http.NewRequestWithContext(ctx, http.MethodPost, addr+hook.Path, strings.NewReader(body))
			if err != nil {
				t.Fatal(err)
			}
			now := time.Now()
			req.Header = http.Header{
				"Content-Type": {"application/json"}, webhook.HeaderID: {"1"}, webhook.HeaderTimestamp: {strconv.FormatInt(now.Unix(), 10)},
				webhook.HeaderSignature: {webhook.Sign(secret, "1", now, []byte(body))},
			}
			res, err := http.DefaultClient.Do(req)
			if err != nil {
				t.Fatal(err)
			}
			res.Body.Close()
			if res.StatusCode != status {
				t.Errorf("secret %d: %s, want %d", i, res.Status, status)
			}
		}
	}
	const rotateHook = "starling webhook rotate github --overlap=48h"
	lost, second := rotate(rotateHook), rotate(rotateHook)
	answers(http.StatusOK, hook.Secret, second)
	answers(http.StatusForbidden, lost, "")
	testenv.WantLines(t, mustCLI(t, "webhook", "list", "--addr", addr), "until 2")
	rotate("starling webhook rotate github --finish")
	answers(http.StatusOK, second)
	answers(http.StatusForbidden, hook.Secret, "")
	answers(http.StatusOK, rotate(rotateHook, "48h", "1ns"))
	answers(http.StatusForbidden, second)
	if _, errs, code := cli(t, "webhook", "rotate", "github", "--overlap=9000h", "--addr", addr); code != exitUsage || !strings.Contains(errs, "720h") {
		t.Errorf("exit %d: %s", code, errs)
	}

	var signedBy atomic.Pointer[func(secret string) bool] // the last message
	var path atomic.Value
	receiver := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body) // a part of it does not verify
		header := r.Header.Clone()
		path.Store(r.URL.Path)
		signedBy.Store(new(func(secret string) bool {
			_, err := webhook.Verify(starling.WebhookGeneric, secret, header, body, time.Now())
			return err == nil
		}))
	}))
	defer receiver.Close()
	sink, err := api.CreateSink(ctx, starling.NewSink{Name: "ops", Kind: starling.SinkWebhook, URL: receiver.URL, Notices: []string{"submitted"}})
	if err != nil {
		t.Fatal(err)
	}
	c.apply(api, newRepo(t).app("told", nil))
	signs := func(commit, secret string, firstToo bool) {
		t.Helper()
		signedBy.Store(nil)
		c.submit(api, starling.Submission{App: "told", SHA: strings.Repeat(commit, 40), AllowEmpty: true})
		c.eventually(time.Minute, func() error {
			if by := signedBy.Load(); by == nil || !(*by)(secret) || (*by)(sink.Secret) != firstToo {
				return errors.New("no message with these signatures")
			}
			return nil
		})
	}
	signs("a", sink.Secret, true)
	next := rotate("starling notify rotate ops")
	signs("b", next, true)
	rotate("starling notify rotate ops --finish")
	signs("c", next, false)

	mustCLI(t, "notify", "create", "chat", "--kind=slack", "--url", receiver.URL+"/old", "--addr", addr)
	_, err = api.RotateSink(ctx, "chat", starling.SecretRotation{})
	testenv.WantError(t, err, nil, "issued by slack")
	if _, err := api.RotateSink(ctx, "chat", starling.SecretRotation{Secret: receiver.URL + "/new"}); err != nil {
		t.Fatal(err)
	}
	if mustCLI(t, "notify", "test", "chat", "--addr", addr); path.Load() != "/new" {
		t.Errorf("Slack is told at %s", path.Load())
	}
}
