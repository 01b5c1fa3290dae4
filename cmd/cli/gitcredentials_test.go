package cli

import (
	"net/url"
	"strings"
	"testing"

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
	if err := insertGitCredentials(apps, strings.NewReader("\ufeffme@example.com:"+token+"\r\n"), "-"); err != nil {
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
		{"https://git.example/a", "-", "hunter2", "must begin with https://***@"},
		{masked + " https://***@other.example/a", "-", "hunter2", "different git hosts"},
	} {
		err := insertGitCredentials(appsFrom(strings.Fields(c.sources)...), strings.NewReader(c.stdin), c.file)
		if err == nil || !strings.Contains(err.Error(), c.want) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%+v: %v", c, err)
		}
	}
}
