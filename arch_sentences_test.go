package starling_test

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// sentenceRules name the only files that may contain each sign of reading Starling's own sentences.
var sentenceRules = []struct {
	sign, instead string
	files         []string
}{
	{
		`its last output|earlier output|storedOutputLabel`, "use the fields of starling.Failure",
		[]string{"pkg/starling/causetext.go", "pkg/starling/failure.go"},
	},
	{
		`starling\.Headline\(`, "use Failure.Headline", // these show a build's error or a rejection, which have no fields
		[]string{"cmd/cli/view/style.go", "cmd/cli/view/releasestate.go"},
	},
	{
		`(strings\.(Contains|Cut\w*|Has\w+|Index|LastIndex|Split\w*)|MatchString)\([\w.\[\]]*[rR]eason(, "[^\\]|, [^"]|\))`, "add a Cause or a field",
		[]string{"pkg/starling/causetext.go"},
	},
	{`\b(reason|failure)\??\.(includes|startsWith|endsWith|indexOf|match)\(|reason\.split\(.[^\\]`, "add a field to the API", nil},
}

func TestOnlyStoredRecordsAreReadAsSentences(t *testing.T) {
	sources := map[string][]byte{}
	err := filepath.WalkDir(".", func(path string, entry fs.DirEntry, err error) error {
		if err == nil && entry.IsDir() && slices.Contains([]string{".git", "node_modules", "bin", "bench", "testdata"}, entry.Name()) {
			return fs.SkipDir
		}
		if err == nil && slices.Contains([]string{".go", ".ts", ".tsx"}, filepath.Ext(path)) && !strings.HasSuffix(path, "_test.go") {
			sources[path], err = os.ReadFile(path)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	for _, rule := range sentenceRules {
		sign := regexp.MustCompile(rule.sign)
		for path, source := range sources {
			if found := sign.Find(source); found != nil && !slices.Contains(rule.files, path) {
				t.Errorf("%s has %q: %s", path, found, rule.instead)
			}
		}
	}
}
