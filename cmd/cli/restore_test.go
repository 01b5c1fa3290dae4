//go:build linux

package cli

import (
	"bytes"
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/starlingdeploy/starling/cmd/cli/exit"
	"github.com/starlingdeploy/starling/cmd/cmdline"
	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/raftfsm"
)

func TestRestoreWarnsBeforeItIsApplied(t *testing.T) {
	var snapshot bytes.Buffer
	if err := raftfsm.New("r1").View().WriteSnapshot(&snapshot); err != nil {
		t.Fatal(err)
	}
	file := testenv.WriteFile(t, "r1.snapshot", snapshot.String())
	risk := starling.RestoreChange{Effect: starling.RestoreUnknown, Kind: "targets", Name: "shop"}
	late := starling.RestoreChange{Effect: starling.RestoreLost, Kind: "token", Name: "after-preview"}
	for _, c := range []struct {
		name          string
		flags         []string
		previewStatus int
		code          int
		before, after string // on standard error; without before, nothing may be restored
	}{
		{name: "new servers", previewStatus: http.StatusOK, before: `(?s)shop.*warning: .*"unknown"`, after: `^EFFECT.*\n.*after-preview.*\n$`},
		{name: "json", flags: []string{"--json"}, previewStatus: http.StatusOK, before: `(?s)shop.*warning: `, after: `^$`},
		{name: "refused", previewStatus: http.StatusConflict, code: exit.Failed},
	} {
		t.Run(c.name, func(t *testing.T) {
			stderr, err := os.Create(filepath.Join(t.TempDir(), "stderr"))
			if err != nil {
				t.Fatal(err)
			}
			defer stderr.Close()
			printed := func() string {
				text, err := os.ReadFile(stderr.Name())
				if err != nil {
					t.Error(err)
				}
				return string(text)
			}
			atRestore := make(chan string, 1)
			server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if _, err := raftfsm.ReadBackup(r.Body, "r1"); err != nil {
					t.Errorf("%s: %v", r.URL.Path, err)
				}
				info := starling.SnapshotInfo{Region: "r1", Changes: []starling.RestoreChange{risk}}
				if strings.HasSuffix(r.URL.Path, "/preview") {
					w.WriteHeader(c.previewStatus)
				} else {
					atRestore <- printed()
					info.Changes = append(info.Changes, late)
				}
				if err := json.NewEncoder(w).Encode(info); err != nil {
					t.Error(err)
				}
			}))
			defer server.Close()

			root := newRoot()
			root.SetOut(io.Discard)
			root.SetErr(stderr)
			err = cmdline.Execute(t.Context(), root, append([]string{"operator", "snapshot", "restore", file, "--addr", server.URL}, c.flags...))
			if restored := len(atRestore) > 0; exit.Code(err) != c.code || restored != (c.before != "") {
				t.Fatalf("restored %t, error %v", restored, err)
			}
			if c.before == "" {
				return
			}
			before := <-atRestore
			after := strings.TrimPrefix(printed(), before)
			if !regexp.MustCompile(c.before).MatchString(before) || !regexp.MustCompile(c.after).MatchString(after) {
				t.Errorf("before the restore:\n%s\nafter it:\n%s", before, after)
			}
		})
	}
}
