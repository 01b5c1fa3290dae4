package applycmd

import (
	"cmp"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/spf13/cobra"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func appsFrom(sources ...string) (apps []starling.App) {
	for _, source := range sources {
		apps = append(apps, starling.App{Source: starling.SourceSpec{Git: source}})
	}
	return apps
}

func TestGitCredentialsAreEscapedAndGoOnlyToMaskedSources(t *testing.T) {
	const masked, public, token = "https://***@git.example/a.git", "https://other.example/b.git", "p/@:#?%***&x"
	apps := appsFrom(masked, public)
	if err := useGitCredentials(commandReading(t, "\ufeffme@example.com:"+token+"\r\n"), apps, "app.hcl", "-"); err != nil {
		t.Fatal(err)
	}
	u, err := url.Parse(apps[0].Source.Git)
	if err != nil {
		t.Fatal(err)
	}
	if got, _ := u.User.Password(); got != token || u.User.Username() != "me@example.com" {
		t.Errorf("the URL is %s", u)
	}
	if shown := apps[0].Masked().Source.Git; shown != masked || apps[1].Source.Git != public {
		t.Errorf("the sources are shown as %s and %s", shown, apps[1].Source.Git)
	}
}

func TestGitCredentialsAreRefusedWithoutBeingPrinted(t *testing.T) {
	const masked = "https://***@git.example/a"
	for _, c := range []struct{ sources, file, stdin, want string }{
		{masked, "-", "", "expected one line"},
		{masked, "-", "deploy:\n", "expected one line"},
		{masked, "-", "deploy\nhunter2\n", "expected one line"},
		{masked, "-", "https://deploy:hunter2@git.example", "expected one line"},
		{masked, "deploy:hunter2", "", "cannot read the file"},
		{"https://git.example/a https://git.example/b", "-", "hunter2", "must begin with https://***@"},
		{masked + " https://***@other.example/a", "-", "hunter2", "different git hosts"},
	} {
		err := useGitCredentials(commandReading(t, c.stdin), appsFrom(strings.Fields(c.sources)...), "app.hcl", c.file)
		if err == nil || !strings.Contains(err.Error(), c.want) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

func commandReading(t *testing.T, stdin string) *cobra.Command {
	cmd := &cobra.Command{}
	cmd.SetContext(t.Context())
	cmd.SetIn(strings.NewReader(stdin))
	cmd.SetErr(io.Discard)
	return cmd
}

func TestGitCredentialsLeaveOnlyTheMaskInTheFile(t *testing.T) {
	const rest = `git.example/a" }
deploy { env = { SOURCE = "https://git.example/a" } }`
	file, apps := testenv.WriteFile(t, "starling.hcl", `source { git = "https://`+rest), appsFrom("https://git.example/a")
	if err := useGitCredentials(commandReading(t, "me:hunter2"), apps, file, "-"); err != nil {
		t.Fatal(err)
	}
	if text, err := os.ReadFile(file); err != nil || string(text) != `source { git = "https://***@`+rest {
		t.Errorf("the file has %q, %v", text, err)
	}
	if got := apps[0].Source.Git; got != "https://me:hunter2@git.example/a" {
		t.Errorf("the app has %s", got)
	}
}

func TestGitCredentialsReplaceTheFileAtomically(t *testing.T) {
	const original = `source { git = "https://git.example/a" }`
	file := testenv.WriteFile(t, "starling.hcl", original)
	// The link keeps the original file, which must never be truncated.
	if err := errors.Join(os.Link(file, file+".link"), os.Chmod(file, 0o640), os.Chown(file, cmp.Or(os.Getuid(), 1234), -1)); err != nil {
		t.Fatal(err)
	}
	if err := useGitCredentials(commandReading(t, "me:hunter2"), appsFrom("https://git.example/a"), file, "-"); err != nil {
		t.Fatal(err)
	}
	if text, err := os.ReadFile(file + ".link"); err != nil || string(text) != original {
		t.Errorf("the original was changed to %q, %v", text, err)
	}
	var before, after syscall.Stat_t
	if err := errors.Join(syscall.Stat(file+".link", &before), syscall.Stat(file, &after)); err != nil {
		t.Fatal(err)
	}
	if after.Uid != before.Uid || after.Mode != before.Mode {
		t.Errorf("owner %d and mode %o, want %d and %o", after.Uid, after.Mode, before.Uid, before.Mode)
	}
}

func TestGitCredentialsAreTriedOncePerRepository(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		detail := "Authentication failed"
		if r.URL.Path == "/v1/apps/good/repository" {
			detail = "no branch or tag named " + r.URL.Query().Get("ref")
		}
		w.Header().Set("Content-Type", "application/problem+json")
		w.WriteHeader(http.StatusConflict)
		_ = json.NewEncoder(w).Encode(client.Error{Status: http.StatusConflict, Detail: detail})
	}))
	defer server.Close()
	api, err := client.New(client.Config{Addr: server.URL})
	if err != nil {
		t.Fatal(err)
	}
	built := func(name, repository string) *starling.App {
		return &starling.App{Name: name, Source: starling.SourceSpec{Git: repository}, Build: &starling.BuildSpec{}}
	}
	got := tryGitCredentials(t.Context(), api, []*starling.App{built("good", "a"), built("bad", "b"), built("same", "b"), {Name: "not-built"}})
	if strings.Join(got, "\n") != "app bad: cannot verify its git credentials: Authentication failed" {
		t.Error(got)
	}
}

func TestGitCredentialsInAnotherEncodingNameTheCause(t *testing.T) {
	if _, err := readGitCredentials(strings.NewReader("a\x00b\x00"), "-"); err == nil || !strings.Contains(err.Error(), "save it as UTF-8") {
		t.Error(err)
	}
}

func TestMessageOfChangedCredentialsNamesNoOtherRepository(t *testing.T) {
	warning := func(before, after string) string {
		change := starling.FieldChange{Field: "source.git", Old: `"https://` + before + `"`, New: `"https://` + after + `"`}
		return strings.Join(sourceWarnings("api", []starling.FieldChange{change}), "")
	}
	if text := warning("git.example/a", "***@git.example/a"); text != "" {
		t.Errorf("after adding credentials: %s", text)
	}
	for after, want := range map[string]string{"git.example/a": "no longer has credentials", "***@git.example/b": "another repository"} {
		if text := warning("***@git.example/a", after); !strings.Contains(text, want) {
			t.Errorf("after a change to %s: no %q in %q", after, want, text)
		}
	}
}
