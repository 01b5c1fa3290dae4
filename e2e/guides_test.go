package e2e

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/internal/testenv"
)

// guideRuns lists the sections whose console blocks run on one cluster, in order. A prepare line runs before them.
// With settings, the app first gets the section's first deploy or strategy block. No section means a page's introduction.
var guideRuns = []struct {
	page, section, prepare string
	settings               bool
}{
	{page: "first-app.md", prepare: "git remote add origin https://git.example/shop.git"},
	{page: "deploy.md", prepare: "echo cart >>index.html; git commit -qam 'Add a cart'"},
	{page: "rollback.md"},
	{page: "api.md", section: "The command line"},
	{page: "apps.md"},
	{page: "provenance.md"},
	{page: "switching.md", settings: true},
	{page: "switching.md", section: "Access log", settings: true},
	{page: "traffic-analysis.md", settings: true},
	{page: "secrets.md", settings: true, prepare: "echo key | starling secret set tls.key"},
	{page: "rollback.md", section: "Database migrations", settings: true, prepare: "echo postgres://db/shop | starling secret set DATABASE_URL"},
	{page: "machines.md", section: "Drain a machine"},
	{page: "machines.md", section: "Drain a worker"},
	{page: "api.md", section: "Reading lists"},
	{page: "builds.md", section: "Build now, deploy later", prepare: "echo coupons >>index.html; git commit -qam 'Add coupons'; git tag v2.0"},
	{page: "builds.md", section: "Push files built elsewhere", prepare: "tar -czf shop.tar.gz index.html healthz server"},
	{page: "api.md", section: "Deploy over HTTP"},
	{page: "api.md", section: "Errors"},
	{page: "integrations.md"},
	{page: "operate.md", section: "Several regions"},
	{page: "switching.md", section: "Load balancers", settings: true},
	{page: "backup.md"},
}

var consoleRE = regexp.MustCompile("(?s)```console(\n.*?)\n```")

func TestGuideRunsOmitNoExampleOfTheirPages(t *testing.T) {
	t.Parallel()
	run := map[string]int{}
	for _, guide := range guideRuns {
		blocks := len(consoleRE.FindAllString(sectionOf(t, guide.page, guide.section), -1))
		if blocks == 0 {
			t.Errorf("%s, %q, has no example", guide.page, guide.section)
		}
		run[guide.page] += blocks
	}
	for page, blocks := range run {
		if all := len(consoleRE.FindAllString(textOf(t, "../docs/"+page), -1)); blocks != all {
			t.Errorf("%s has %d examples, and guideRuns has %d of them", page, all, blocks)
		}
	}
}

// guideDefaults are the settings of the guides' app, unless a guide has its own.
var guideDefaults = []string{
	`run = ["./server"]`, `switch = "proxy"`, `listen_address = "127.0.0.1"`, "health {\nhttp = \"http://127.0.0.1:$PORT/healthz\"\nhealthy_after = \"100ms\"\n}",
}

// guideSettings completes the first deploy or strategy block of a text. It drops a fixed port, which two machines cannot share here.
func guideSettings(text string) string {
	block := regexp.MustCompile(`(?ms)^    (deploy|strategy) \{\n.*?^    \}`).FindString(text)
	if inner, ok := strings.CutPrefix(block, "    deploy {"); ok {
		block = strings.TrimSuffix(inner, "}")
	}
	defaults := slices.DeleteFunc(slices.Clone(guideDefaults), func(s string) bool { return strings.Contains(block, " "+strings.Fields(s)[0]+" ") })
	return "deploy {\n" + regexp.MustCompile(`port += 8080`).ReplaceAllString(block, "") + "\n" + strings.Join(defaults, "\n") + "\n}"
}

func TestGuidesShowRealOutput(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	n := newEngineer(t)
	n.env = append(n.env, "PASSWORD=a password")
	n.writeApp("starling.hcl", "shop", guideSettings(""))
	for _, guide := range guideRuns {
		text := sectionOf(t, guide.page, guide.section)
		n.run(guide.prepare, 0, "")
		if guide.settings {
			n.writeApp("starling.hcl", "shop", guideSettings(text))
			n.run("starling app apply; echo more >>index.html; git commit -qam 'Add a line'", 0, "")
		}
		for _, block := range consoleRE.FindAllStringSubmatch(text, -1) {
			for _, step := range strings.Split(strings.ReplaceAll(block[1], "\\\n", ""), "\n$ ")[1:] {
				command, output, _ := strings.Cut(step, "\n")
				n.prints(guide.page, command, output)
			}
		}
	}
}

// prints runs a command on a terminal, and compares its output. A query is repeated, since reports arrive with a delay.
func (n *newcomer) prints(page, command, want string) {
	try := func() error {
		s := n.sit(command)
		if strings.Contains(want, "[y/N] y") {
			s.await(`\[y/N\]`)
			s.press("y\n")
		}
		<-s.ended
		n.t.Logf("%s: $ %s\n%s", page, command, s.text())
		got := "\n" + withoutVariableParts(colourRE.ReplaceAllString(s.text(), "")) + "\n"
		for line := range strings.SplitSeq(withoutVariableParts(want), "\n") {
			at := regexp.MustCompile("\n" + strings.ReplaceAll(regexp.QuoteMeta(line), "…", ".*") + "\n").FindStringIndex(got)
			if line == "…" || line == "" {
				continue
			} else if at == nil {
				return fmt.Errorf("%s: %s does not print %q", page, command, line)
			}
			got = got[at[1]-1:]
		}
		return nil
	}
	if regexp.MustCompile(`^starling (why|status|logs|run|app (endpoints|builds)|region list)|^curl .*/status/`).MatchString(command) {
		testenv.Eventually(n.t, time.Minute, try)
	} else if err := try(); err != nil {
		n.t.Error(err)
	}
}

var (
	variableRE = regexp.MustCompile(`\bd-\w{12}\b|\b[0-9a-f]{7,}\b|(\d[\d.]*(ms|µs|[hms]| [kM]?B)?)+`)
	paddingRE  = regexp.MustCompile(`(?m)^ +| +$|( ) +`)
)

// withoutVariableParts replaces IDs, hashes, numbers and their units, and the padding that depends on them.
func withoutVariableParts(text string) string {
	return paddingRE.ReplaceAllString(variableRE.ReplaceAllString(text, "#"), "$1")
}
