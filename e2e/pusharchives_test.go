package e2e

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/starlingdeploy/starling/internal/devcluster"
	"github.com/starlingdeploy/starling/internal/testenv"
)

const makeArchives = `
umask 022
mkdir -p app/empty app/amd64 repo/bin one links huge
echo run >app/amd64/run; chmod 750 app/amd64/run; ln app/amd64/run app/hard; ln -s amd64/run app/soft
truncate -s 1M app/sparse; echo log >app/a.log
tar -C app -cSf app.tar .; tar -C app --format=pax -czSf app.tgz .
echo a >repo/a; echo b >repo/bin/b; chmod +x repo/bin/b; ln -s a repo/c
(cd repo; git init -q; git add .; git -c user.name=a -c user.email=a@example.com commit -qm a
 git archive -o ../git.zip HEAD; git -c tar.umask=022 archive -o ../git.tar HEAD)
cp -p app/hard one/soft
ln -s "$PWD/one" links/amd64; tar -C links -cf links.tar .
truncate -s 65G huge/a
mkdir -p mac/__MACOSX; echo a >mac/__MACOSX/._key; echo a >mac/key; chmod 600 mac/key; tar -C mac -cf mac.tar .
`

func TestPushTakesArchivesAndFiles(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	c := inProcess(t, devcluster.Size{Regions: 1, Servers: 1, Caches: 1})
	c.use(c.w.Named("r1-server-1"))
	script := exec.Command("sh", "-ec", makeArchives)
	script.Dir = t.TempDir()
	if out, err := script.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	push := func(line string) []string {
		words := strings.Fields(line)
		return append([]string{"artifact", "push", filepath.Join(script.Dir, words[0])}, words[1:]...)
	}
	for source, folder := range map[string]string{
		"app.tar --unpack":                 "app",
		"app.tgz --unpack --exclude *.log": "app --exclude *.log",
		"app.tgz --unpack --arch amd64":    "app --arch amd64",
		"git.zip --unpack":                 "repo --exclude .git",
		"git.tar --unpack":                 "repo --exclude .git",
		"app/soft --file":                  "one",
	} {
		digest := mustCLI(t, push(folder+" --quiet")...)
		if out := mustCLI(t, push(source)...); !strings.HasPrefix(out, digest) || !strings.Contains(out, " 0 B sent") {
			t.Errorf("%s: %s, but the folder is %s", source, out, digest)
		}
	}
	for source, want := range map[string]int{"mac.tar --unpack": 2, "mac.tar --unpack --exclude __MACOSX": 1, "git.zip --unpack": 0} {
		if _, stderr, code := cli(t, push(source)...); code != 0 || strings.Count(stderr, "warning: ") != want {
			t.Errorf("%s: exit %d, want %d warnings: %s", source, code, want, stderr)
		}
	}
	for source, want := range map[string]string{
		"app.tar":                         "--unpack",
		"app/a.log":                       "--file",
		"app/a.log --unpack":              "--file",
		"app --unpack":                    "is a directory",
		"app.tar --unpack --file":         "only one",
		"links.tar --unpack":              "absolute path",
		"links.tar --unpack --arch amd64": "no directory amd64",
		"huge":                            "64 GiB",
		"huge/a --file":                   "64 GiB",
	} {
		if _, stderr, code := cli(t, push(source)...); code != 2 || !strings.Contains(stderr, want) {
			t.Errorf("%s: exit %d: %s", source, code, stderr)
		}
	}
}
