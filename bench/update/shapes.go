package update

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/starlingdeploy/starling/bench/rig"
	"github.com/starlingdeploy/starling/bench/trial"
)

// shape describes a release. Its scripts run in the release's directory, with the version in $1.
type shape struct {
	generate func(dir string, percent int) error // may be nil
	change   string
	insert   string // adds a line to the middle of a large file; may be empty

	// rewritten selects default app settings, and a worker's build that copies the whole release.
	rewritten bool
}

func (c *config) allShapes() map[string]shape {
	const middle = `middle=$(($(stat -c %s data.bin) / 2)); `
	shapes := map[string]shape{
		"tree": {generate: generateTree, change: `echo "// version $1" >>node_modules/package-001/lib0/module-100.js`},
		"file": {
			generate: func(dir string, percent int) error {
				return writeBlocks(filepath.Join(dir, "data.bin"), 0, percent*10_000_000, blockBytes)
			},
			change: middle + `echo "version $1" | dd of=data.bin bs=1 seek=$middle conv=notrunc status=none`,
			insert: middle + `{ head -c $middle data.bin; echo "version $1"; tail -c +$((middle + 1)) data.bin; } >next; mv next data.bin`,
		},
		"node": {
			generate: func(dir string, _ int) error { return os.CopyFS(dir, os.DirFS(c.nodeApp)) },
			change:   `echo "require('express')().get('/', (req, res) => res.send('version $1')).listen(process.env.PORT)" >server.js`,
		},
		"go": {change: `echo 'package main
			import ("log"; "net/http"; "os")
			func main() {
				http.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) { w.Write([]byte("version '$(seq -s. 0 "$1")'")) })
				log.Fatal(http.ListenAndServe(":"+os.Getenv("PORT"), nil))
			}' >../main.go; go build -trimpath -o server ../main.go`},
		"large": {generate: generateLarge, change: `echo "version $1" >>part-000.txt`},
	}
	c.addRewrittenShapes(shapes)
	return shapes
}

// generateTree writes files of 0.5 to 60 kB, twenty to a directory. They are base64, which compresses a little.
func generateTree(dir string, percent int) error {
	noise := rand.NewChaCha8([32]byte{})
	for i := range 300 * percent {
		name := filepath.Join(dir, fmt.Sprintf("node_modules/package-%03d/lib%d/module-%d.js", i/100, i/20%5, i))
		data := make([]byte, 375+int(45_000*math.Pow(rand.New(noise).Float64(), 2.7)))
		_, err := noise.Read(data)
		if err = errors.Join(err, os.MkdirAll(filepath.Dir(name), 0o755), os.WriteFile(name, base64.StdEncoding.AppendEncode(nil, data), 0o644)); err != nil {
			return err
		}
	}
	return nil
}

// generateLarge writes files of 100 MB. They compress to a tenth, which saves 27 GB in git and in the cache.
func generateLarge(dir string, percent int) (err error) {
	for i := 0; i < percent && err == nil; i++ {
		err = writeBlocks(filepath.Join(dir, fmt.Sprintf("part-%03d.bin", i)), byte(i), 100_000_000, blockBytes/10)
	}
	return err
}

const blockBytes = 100_000

// writeBlocks writes a file in which each block begins with randomBytes, and continues with zeros.
func writeBlocks(name string, seed byte, size, randomBytes int) error {
	f, err := os.Create(name)
	if err != nil {
		return err
	}
	noise, block := rand.NewChaCha8([32]byte{seed}), make([]byte, blockBytes)
	for ; size > 0 && err == nil; size -= blockBytes {
		if _, err = noise.Read(block[:randomBytes]); err == nil {
			_, err = f.Write(block)
		}
	}
	return errors.Join(err, f.Close())
}

// source is a git repository with a release in its directory "out".
type source struct {
	shape
	repo             string
	percent, version int
}

func (s *source) dir() string { return filepath.Join(s.repo, "out") }

func (s *source) create(ctx context.Context) error {
	err := os.MkdirAll(s.dir(), 0o755)
	if err == nil && s.generate != nil {
		err = s.generate(s.dir(), s.percent)
	}
	if err != nil {
		return err
	}
	return s.edit(ctx, `
		git init -q -b main ..
		for setting in user.name=Bench user.email=bench@starling.example maintenance.auto=false core.compression=1 core.bigFileThreshold=20m pack.window=0; do
			git config "${setting%=*}" "${setting#*=}"
		done`)
}

// edit runs one of the shape's scripts for the next version.
func (s *source) edit(ctx context.Context, script string) error {
	s.version++
	_, _, err := shell(ctx, s.dir(), script, strconv.Itoa(s.version))
	return err
}

// commit gives each commit a later time than the last, so that the times of all files change, as they do in practice.
func (s *source) commit(ctx context.Context) (sha string, err error) {
	sha, _, err = shell(ctx, s.dir(), `git add -f .; GIT_COMMITTER_DATE="$((1700000000 + $1)) +0000" git commit -qm next; git rev-parse HEAD; sync -f .`, strconv.Itoa(s.version))
	return sha, err
}

// compare fails if a directory's files differ from the release's.
func (s *source) compare(ctx context.Context, dir string) error {
	_, _, err := shell(ctx, s.dir(), `diff -rq --no-dereference . "$1"/ >&2`, dir)
	if ctx.Err() != nil {
		return err
	}
	return trial.Wrong(err)
}

func shell(ctx context.Context, dir, script string, args ...string) (string, *os.ProcessState, error) {
	cmd := rig.Script(ctx, dir, script, args...)
	out, err := rig.Output(cmd)
	if err != nil {
		return "", nil, fmt.Errorf("%.80s: %w", strings.TrimSpace(script), err)
	}
	return out, cmd.ProcessState, nil
}
