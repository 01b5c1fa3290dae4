package signin

import (
	"bufio"
	"html"
	"io"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/pkg/starling"
)

// startOIDCProvider returns the issuer's URL.
func startOIDCProvider(t *testing.T) string {
	if _, err := exec.LookPath("npm"); err != nil {
		t.Skip("needs npm")
	}
	dir := t.TempDir()
	if out, err := exec.Command("npm", "install", "--prefix", dir, "--no-package-lock", "--no-audit", "--ignore-scripts", "oidc-provider@8.8.1").CombinedOutput(); err != nil {
		t.Fatalf("npm install: %v\n%s", err, out)
	}
	script := filepath.Join(dir, "provider.mjs")
	must(0, os.WriteFile(script, must(os.ReadFile("testdata/oidc-provider.mjs")), 0o600))
	cmd := exec.CommandContext(t.Context(), "node", script, redirect)
	lines := bufio.NewScanner(must(cmd.StdoutPipe()))
	must(0, cmd.Start())
	t.Cleanup(func() { t.Log("oidc-provider:", cmd.Wait()) })
	for lines.Scan() {
		if issuer, ok := strings.CutPrefix(lines.Text(), "issuer "); ok {
			return issuer
		}
	}
	t.Fatal("oidc-provider did not start")
	return ""
}

// submitForms signs in as ada and confirms every form. It returns the last redirect, if that leaves the provider.
func submitForms(t *testing.T, address string) string {
	browser := &http.Client{Jar: must(cookiejar.New(nil)), CheckRedirect: func(r *http.Request, _ []*http.Request) error {
		if strings.HasPrefix(r.URL.String(), redirect) {
			return http.ErrUseLastResponse
		}
		return nil
	}}
	res, err := browser.Get(address)
	for range 10 {
		if err != nil {
			t.Fatal(err)
		}
		page := string(must(io.ReadAll(res.Body)))
		must(0, res.Body.Close())
		action := regexp.MustCompile(`<form[^>]* action="([^"]*)"`).FindStringSubmatch(page)
		if back := res.Header.Get("Location"); back != "" || action == nil {
			return back
		}
		form := url.Values{"login": {"ada"}, "password": {"any"}}
		for _, field := range regexp.MustCompile(`type="hidden" name="([^"]*)" value="([^"]*)"`).FindAllStringSubmatch(page, -1) {
			form.Set(field[1], html.UnescapeString(field[2]))
		}
		res, err = browser.PostForm(must(res.Request.URL.Parse(html.UnescapeString(action[1]))).String(), form)
	}
	t.Fatal("the provider shows too many forms")
	return ""
}

func TestWithOIDCProviderFromNPM(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	r := newRig(t)
	p := &Provider{Issuer: startOIDCProvider(t), ClientID: "starling", ClientSecret: "secret", DeviceClientID: "terminal"}
	r.Believe(Trust{Provider: must(p, p.Finish("")), TTL: DefaultTTL, MaxAge: DefaultMaxAge})

	b := must(r.Browser(t.Context(), redirect))
	back := must(url.Parse(submitForms(t, b.URL)))
	d := must(r.Device(t.Context()))
	submitForms(t, d.URL)
	for _, proof := range []starling.SessionProof{{Code: back.Query().Get("code"), Verifier: b.Verifier, RedirectURI: redirect}, {DeviceCode: d.DeviceCode}} {
		s := r.open(renewal(r.open(proof)))
		if s.Person.Name != "ada@example.com" || !slices.Equal(s.Person.Groups, []string{"shop"}) {
			t.Errorf("signed in as %+v", s.Person)
		}
		r.verdict(r.Close(t.Context(), s.Renewal, func(*starling.Token) error { return nil }), "")
		r.judges(renewal(s), "invalid_grant")
	}
}
