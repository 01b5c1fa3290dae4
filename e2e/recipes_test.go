package e2e

import (
	"flag"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/testenv"
)

var recipes = flag.Bool("recipes", false, "deploy the recipes of the manual, which download packages from npm")

// Each recipe's project, as a script that creates it, and the text that its paths or its log must contain.
var recipeProjects = []struct {
	heading, create string
	answers         map[string]string
	logs            string
}{
	{heading: "Next.js", create: `mkdir pages public; echo 'a public file' >public/robots.txt
		echo 'export default () => <p>Hello from Next</p>' >pages/index.js
		echo 'module.exports = { output: "standalone" }' >next.config.js
		echo 'import { NextResponse } from "next/server"; export const config = { matcher: "/old" }' >middleware.js
		echo 'export const middleware = r => NextResponse.rewrite(new URL("/", r.url))' >>middleware.js
		echo '{"scripts": {"build": "next build"}}' >package.json; npm install --package-lock-only next@15 react@19 react-dom@19`,
		answers: map[string]string{"/": "Hello from Next", "/old": "Hello from Next", "/robots.txt": "a public file"}},
	{heading: "A pnpm workspace", create: `mkdir -p apps/web packages/text; echo '{}' >package.json
		echo 'packages: [apps/*, packages/*]' >pnpm-workspace.yaml
		echo '{"name": "text", "version": "1.0.0", "scripts": {"build": "cp source.js index.js"}}' >packages/text/package.json
		echo 'module.exports = "Hello from a package"' >packages/text/source.js
		echo '{"name": "web", "dependencies": {"text": "workspace:*", "ms": "2"}}' >apps/web/package.json
		echo 'require("ms"); require("http").createServer((_, r) => r.end(require("text"))).listen(process.env.PORT, "127.0.0.1")' >apps/web/server.js
		npx --yes pnpm@10 install --lockfile-only`,
		answers: map[string]string{"/": "Hello from a package"}},
	{heading: "Django", create: `python3 -m django startproject shop .; printf 'django\ngunicorn\nwhitenoise\n' >requirements.txt
		cat ../recipe.python >>shop/settings.py; echo 'DEBUG = False' >>shop/settings.py`,
		answers: map[string]string{"/admin/login/": "Django", "/static/admin/css/base.css": "DJANGO"}},
	{heading: "PHP", create: `cp ../recipe.apache apache.conf; echo '{}' >composer.json; mkdir public; echo 'p {}' >public/a.css
		echo '<?php require "../vendor/autoload.php"; echo "Hello from " . $_SERVER["REQUEST_URI"] . " to " . $_SERVER["HTTP_AUTHORIZATION"];' >public/index.php`,
		answers: map[string]string{"/cart": "Hello from /cart to Bearer ann", "/a.css": "p {}"}},
	{heading: "Secrets from an outside manager", create: `printf '#!/bin/sh\necho "length ${#DATABASE_URL}"; exec sleep 1000\n' >server; chmod +x server
		gpg --batch --passphrase '' --quick-generate-key t@starling.example future-default; pass init t@starling.example
		echo DATABASE_URL=postgres://db | pass insert --multiline shop/production`, logs: "length 13"},
}

func TestRecipes(t *testing.T) {
	if !*recipes {
		t.Skip("run it with `make test-recipes`")
	}
	for _, r := range recipeProjects {
		t.Run(r.heading, func(t *testing.T) {
			t.Parallel()
			n := newEngineer(t)
			section := sectionOf(t, "recipes.md", r.heading)
			const authorities = "/etc/ssl/certs/ca-certificates.crt" // Node.js ignores them by default
			local := strings.NewReplacer("https://git.example/shop.git", n.home+"/project", "web-1", "r1-machine-1",
				"-m venv", "-m venv --system-site-packages", // Debian's packages satisfy the requirements
				"network = true", fmt.Sprintf("network = true\nenv = { NODE_EXTRA_CA_CERTS = %q, NEXT_TELEMETRY_DISABLED = \"1\" }", authorities),
				"deploy {", "deploy {\ndrain = \"100ms\"")
			n.write("recipe.sh", "starling deploy")
			for _, block := range regexp.MustCompile("(?s)```(\\w+)\n(.*?)```").FindAllStringSubmatch(section, -1) {
				n.write("recipe."+block[1], local.Replace(block[2]))
			}
			n.env = append(n.env, "NODE_EXTRA_CA_CERTS="+authorities)
			n.run("git init -q project; cd project; cp ../recipe.hcl starling.hcl\n"+r.create+
				"\ngit add .; git commit -qm one; starling app apply; . ../recipe.sh; gpgconf --kill all; starling app restart", 0, "succeeded")
			testenv.Eventually(t, time.Minute, func() error {
				if out := n.run("cd project; starling logs --node r1-machine-1", 0, ""); !strings.Contains(out, r.logs) {
					return fmt.Errorf("no %q in the log: %s", r.logs, out)
				}
				at := regexp.MustCompile(`127\.0\.0\.1 +\d+`).FindString(n.run("cd project; starling app endpoints", 0, ""))
				for path, want := range r.answers {
					const behindHTTPS = "curl -s --noproxy '*' -H 'X-Forwarded-Proto: https' -H 'Authorization: Bearer ann' http://"
					if got, _ := sh(t, behindHTTPS+strings.Join(strings.Fields(at), ":")+path); !strings.Contains(got, want) {
						return fmt.Errorf("%s answers %q, want %q", path, got, want)
					}
				}
				return nil
			})
		})
	}
}

// The file's last command runs here without systemd. Its package is installed by the tests of the quick start.
func TestCloudInitJoinsAMachine(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	s := newSite(t)
	s.setUp("h1", "cluster", "init", "--role=server,cache")
	s.operate("h1")
	create := regexp.MustCompile(`starling (cluster token .*)`).FindStringSubmatch(sectionOf(t, "machines.md", "Autoscaling"))[1]
	token := regexp.MustCompile(`cluster join (\S+)`).FindStringSubmatch(mustCLI(t, strings.Fields(create)...))[1]
	join := regexp.MustCompile(`starling (cluster join .*) <\S+`).FindStringSubmatch(textOf(t, "../examples/cloud-init/machine.yaml"))[1]
	s.roots["h2"] = t.TempDir()
	line := fmt.Sprintf(`echo "$TOKEN" | %s %s --no-start --root %s --name h2 --bind %s2 --advertise %[4]s2`, testenv.Starling(t), join, s.roots["h2"], s.subnet)
	if out, code := sh(t, line, "TOKEN="+token); code != 0 {
		t.Fatal(out)
	}
	s.startAgent(s.etc("h2", "agent.hcl"))
	s.shows("role=web", "node", "status", "h2")
}
