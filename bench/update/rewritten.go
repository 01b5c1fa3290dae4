package update

import (
	"os"
	"path/filepath"
	"strconv"
)

// relinkGo adds a package to a program through an overlay, which leaves its source untouched.
// That package is linked early, and its one line grows with each version, so that the code after it moves.
const relinkGo = `
repo=$(dirname "$PWD")
cd -P ../package
echo "package line; func init() { println($(seq -s, 0 $((10 * $1)))) }" >"$repo/line.go"
printf 'package main; import _ "%s/line"' "$(go list -find)" >"$repo/import.go"
printf '{"Replace": {"0.go": "%s", "line/line.go": "%s"}}' "$repo/import.go" "$repo/line.go" >"$repo/overlay.json"
go build -overlay "$repo/overlay.json" -o "$repo/out/server" .`

// rebuildJAR packs one changed class before about 16 MB of the JDK's classes. As in a clean build, all get a new time.
const rebuildJAR = `
cd ..
jdk=$(dirname "$(readlink -f "$(command -v javac)")")/..
modules='base|management|naming|net.http|security.jgss|rmi'
[ -d classes ] || "$jdk/bin/jimage" extract --dir classes --include "regex:/java.($modules)/.*/.*" "$jdk/lib/modules"
echo 'class Main { public static void main(String[] args) { System.out.println("'$(seq -s. 0 "$1")'"); } }' >Main.java
javac Main.java
find classes -exec touch -d "@$((1700000000 + 600 * $1))" {} +
jar cfe out/app.jar Main Main.class -C classes .`

// recopy gives every file a new inode and a new time.
const recopy = `; cd ..; mv out old; cp -R old out; rm -r old`

// addRewrittenShapes adds the releases whose builds write all of their output again.
func (c *config) addRewrittenShapes(shapes map[string]shape) {
	shapes["go-relinked"] = shape{rewritten: true, generate: c.linkGoPackage, change: relinkGo}
	shapes["jar"] = shape{rewritten: true, change: rebuildJAR}
	shapes["node-copied"] = shape{rewritten: true, generate: shapes["node"].generate, change: shapes["node"].change + recopy}
	shapes["large-copied"] = shape{rewritten: true, generate: generateCopied, change: shapes["large"].change + recopy}
}

func (c *config) linkGoPackage(dir string, _ int) error {
	target, err := filepath.Abs(c.goApp)
	if err != nil {
		return err
	}
	return os.Symlink(target, filepath.Join(dir, "../package"))
}

// generateCopied writes four files of 100 MB, which compress to a tenth.
func generateCopied(dir string, percent int) (err error) {
	for i := 0; i < 4 && err == nil; i++ {
		err = writeBlocks(filepath.Join(dir, "part-"+strconv.Itoa(i)+".bin"), byte(i), percent*1_000_000, blockBytes/10)
	}
	return err
}
