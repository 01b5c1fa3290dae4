package e2e

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/client"
	"github.com/starlingdeploy/starling/internal/devcluster"
	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/node"
	"github.com/starlingdeploy/starling/pkg/starling"
	"github.com/starlingdeploy/starling/server/auth/signin/signintest"
)

// company is two regions of one server. Only the first knows the issuers, by the block of docs/access.md; the second is the app's home.
type company struct {
	*cluster
	provider    *signintest.Provider
	ci          *signintest.CI
	near, far   *devcluster.Proc
	file, token string // of credentials; of an operator
}

func (c *company) ok(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

func (c *company) at(p *devcluster.Proc, token string) *client.Client {
	api, err := client.New(client.Config{Addr: "http://" + p.HTTP, Token: token})
	c.ok(err)
	return api
}

func (c *company) edit(p *devcluster.Proc, pairs ...string) {
	b, err := os.ReadFile(p.Config)
	c.ok(errors.Join(err, os.WriteFile(p.Config, []byte(strings.NewReplacer(pairs...).Replace(string(b))), 0o600)))
}

func planCompany(t *testing.T) *company {
	c := &company{cluster: planInProcess(t, devcluster.Size{Regions: 2, Servers: 1}), file: filepath.Join(t.TempDir(), "starling", "credentials.json")}
	c.near, c.far = c.w.Procs[0], c.w.Procs[1]
	var err error
	c.provider, err = signintest.NewProvider()
	c.ok(err)
	t.Cleanup(c.provider.Close)
	c.ci, err = signintest.NewCI()
	c.ok(err)
	t.Cleanup(c.ci.Close)
	block := blockOf(t, "access.md", "Set up sign-in", "hcl")
	block = strings.NewReplacer("https://login.example.com", c.provider.URL, `"starling"`, `"`+signintest.SecretClient+`"`,
		"audience ", fmt.Sprintf("issuer = %q\naudience ", c.ci.URL)).Replace(block)
	c.ok(os.WriteFile(filepath.Join(filepath.Dir(c.near.Config), "client-secret"), []byte(signintest.ClientSecret+"\n"), 0o600))
	c.edit(c.near, "acl = false", "acl = true", "server {\n", "server {\n"+block)
	c.edit(c.far, "acl = false", "acl = true")
	c.use(c.near)
	setenv(t, "STARLING_CREDENTIALS", c.file)
	setenv(t, "STARLING_TOKEN", "")
	setenv(t, "BROWSER", "true")
	return c
}

func (c *company) bootstrap() {
	c.eventually(time.Minute, func() error {
		k, err := c.client(c.near).BootstrapToken(c.t.Context())
		if err == nil {
			c.token = k.Secret
		}
		return err
	})
	c.soon(c.far, c.token, nil)
}

// soon waits until a server answers a secret in some way.
func (c *company) soon(p *devcluster.Proc, secret string, want error) {
	c.t.Helper()
	api := c.at(p, secret)
	c.eventually(time.Minute, func() error {
		_, err := api.Apps(c.t.Context())
		if errors.Is(err, want) {
			return nil
		}
		return errors.Join(fmt.Errorf("%s does not answer as it should", p.Name), err)
	})
}

// login runs a command line while a user goes where it says. It returns the session's ID.
func (c *company) login(user, command string) string {
	c.t.Helper()
	var out bytes.Buffer
	said, say := io.Pipe()
	done := make(chan error, 1)
	go func() {
		done <- errors.Join(execute(c.t, "", &out, say, append(strings.Fields(command)[1:], "--port=0")...), say.Close())
	}()
	line, err := bufio.NewReader(said).ReadString('\n')
	if c.ok(said.Close()); err != nil {
		c.t.Fatal(err, <-done)
	}
	back, err := c.provider.Visit(regexp.MustCompile(`http://\S+`).FindString(line), user)
	if c.ok(err); back.Host != "" {
		for _, to := range []string{"http://" + back.Host + "/callback?state=another&code=another", back.String()} {
			res, err := http.Get(to)
			c.ok(err)
			c.ok(res.Body.Close())
		}
	}
	c.ok(<-done)
	return regexp.MustCompile(`s-[0-9a-f]+`).FindString(out.String())
}

// sessions returns the content of the credentials file.
func (c *company) sessions() (file map[string][]map[string]any) {
	c.ok(json.Unmarshal([]byte(textOf(c.t, c.file)), &file))
	return file
}

func (c *company) secret() string { return c.sessions()["sessions"][0]["secret"].(string) }

func (c *company) renewalIsDue() {
	file := c.sessions()
	file["sessions"][0]["renew_at"] = time.Time{}
	b, err := json.Marshal(file)
	c.ok(errors.Join(err, os.WriteFile(c.file, b, 0o600)))
}

// submits expects a deployment at the other region's leader in somebody's name.
func (c *company) submits(name string) {
	c.t.Helper()
	var d starling.Deployment
	err := json.Unmarshal([]byte(mustCLI(c.t, "deploy", "shop", "--sha", strings.Repeat("a", 40), "--detach", "--json", "--addr", "http://"+c.near.HTTP)), &d)
	if c.ok(err); d.Actor != "person:"+name || d.Home != c.far.Region {
		c.t.Errorf("submitted by %s in %s", d.Actor, d.Home)
	}
}

func TestManualSignIn(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	c := planCompany(t)
	c.run(c.near)
	c.run(c.far)
	c.bootstrap()
	people, revoke := readManualOf(t, "access.md", "Sign in"), readManualOf(t, "access.md", "Revoke a session")
	people.commands["starling login"], people.commands["starling login --device"] = true, true // by c.login

	c.login("ada", "starling login")
	refuses(t, "ada@example.com")(cli(t, "app", "list"))
	c.apply(c.at(c.far, c.token), starling.App{Name: "shop", Source: starling.SourceSpec{Git: "https://git.example/shop.git"}, Build: &starling.BuildSpec{Command: []string{"true"}}})
	c.eventually(time.Minute, func() error {
		_, err := c.at(c.far, c.token).ApplyRules(t.Context(), []starling.Rule{{
			Name: "shop", Groups: []string{"engineers", "ci:gitlab:acme/shop"}, People: []string{"ci:github:acme/shop:main"}, Role: starling.ACLDeployer,
		}}, nil)
		return err
	})
	first := c.secret()
	c.eventually(time.Minute, func() error { _, err := c.at(c.near, first).Stale().App(t.Context(), "shop"); return err })
	c.submits("ada@example.com")
	refuses(t, "needs operator")(cli(t, "acl", "session", "revoke", "--person", "bob@example.com"))
	c.fileIsPrivate()
	c.renews()
	people.run("starling logout")
	refuses(t, "token is required")(cli(t, "app", "list"))
	c.soon(c.far, first, starling.ErrForbidden)

	for login, command := range map[string]string{
		"starling login --device": "starling acl session revoke ID", "starling login": "starling acl session revoke --person ada@example.com",
	} {
		id := c.login("ada", login)
		c.submits("ada@example.com")
		c.use(c.far)
		setenv(t, "STARLING_TOKEN", c.token)
		revoke.run(command, "ID", id)
		setenv(t, "STARLING_TOKEN", "")
		c.use(c.near)
		c.soon(c.near, c.secret(), starling.ErrForbidden)
		c.renewalIsDue()
		refuses(t, "was revoked")(cli(t, "app", "list"))
	}

	c.login("bob", "starling login")
	c.provider.Lock("bob")
	c.renewalIsDue()
	refuses(t, "invalid_grant")(cli(t, "app", "list"))
	c.jobsDeploy()

	tokens, err := c.at(c.near, c.token).Tokens(t.Context())
	if c.ok(err); len(tokens) != 1 {
		t.Errorf("%d tokens: sessions take their room", len(tokens))
	}
	log, err := os.ReadFile(c.near.Log)
	if c.ok(err); regexp.MustCompile(`st[sr]_ey|eyJ|`+signintest.ClientSecret).Match(log) || !bytes.Contains(log, []byte("signed in")) {
		t.Error("the log has a secret, or no sign-in")
	}
}

func (c *company) fileIsPrivate() {
	refuses(c.t, "token is required")(cli(c.t, "app", "list", "--addr", "http://"+c.far.HTTP))
	refuses(c.t, "token is required")(cli(c.t, "app", "list", "--addr", "http://"+c.near.HTTP+",http://"+c.far.HTTP))
	c.ok(os.Chmod(c.file, 0o640))
	refuses(c.t, "accessible to other users")(cli(c.t, "app", "list"))
	c.ok(os.Chmod(c.file, 0o600))
}

func (c *company) renews() {
	before := c.secret()
	c.provider.Down.Store(true)
	c.renewalIsDue()
	mustCLI(c.t, "app", "list")
	c.provider.Down.Store(false)
	c.renewalIsDue()
	var all sync.WaitGroup
	for range 4 { // the provider takes a refresh token once
		all.Go(func() {
			if _, errs, code := cli(c.t, "app", "list"); code != 0 {
				c.t.Error(errs)
			}
		})
	}
	if all.Wait(); c.secret() == before {
		c.t.Error("not renewed")
	}
}

func (c *company) jobsDeploy() {
	t := c.t
	setenv(t, "ACTIONS_ID_TOKEN_REQUEST_URL", "")
	setenv(t, "STARLING_AUDIENCE", "another-service")
	refuses(t, "id-token: write")(cli(t, "app", "list"))
	setenv(t, "ACTIONS_ID_TOKEN_REQUEST_URL", c.ci.URL+"/runner?api-version=2.0")
	setenv(t, "ACTIONS_ID_TOKEN_REQUEST_TOKEN", signintest.RunnerToken)
	refuses(t, "audience")(cli(t, "app", "list"))
	setenv(t, "STARLING_AUDIENCE", signintest.Audience)
	c.submits("ci:github:acme/shop:main")
	token, err := c.ci.GitLab(nil)
	c.ok(err)
	setenv(t, "STARLING_ID_TOKEN", token)
	c.submits("ci:gitlab:acme/shop:main")
}

func TestSignInBlockIsChecked(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	c := planCompany(t)
	good, err := os.ReadFile(c.near.Config)
	c.ok(err)
	for _, bad := range [][3]string{
		{c.provider.URL + `"`, `http://login.example.com"`, "issuer"},
		{`"client-secret"`, `"none"`, "client_secret_file"},
		{"client_id ", "ttl = \"2h\"\nclient_id ", "ttl"},
		{`"acme/*"`, `"*/shop"`, "ci.github.repositories"},
		{`"release/*"`, `"release/["`, "ci.github.branches"},
		{`["main"]`, `[]`, "ci.gitlab.branches"},
		{`"gitlab"`, `"jenkins"`, "ci.jenkins.kind"},
		{`"gitlab"`, `"github"`, "ci.github"},
	} {
		before, after, _ := strings.Cut(string(good), bad[0])
		c.ok(os.WriteFile(c.near.Config, []byte(before+bad[1]+after), 0o600))
		cfg, err := node.Load([]string{c.near.Config})
		c.ok(err)
		if err = cfg.Finish(); err == nil {
			err = cfg.Validate(true)
		}
		testenv.WantError(t, err, nil, fmt.Sprintf("%s:%d: server.sign_in.%s:", c.near.Config, strings.Count(before, "\n")+1, bad[2]))
	}
}
