package view

import (
	"strings"
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestAppShowsItsBlocksInTheOrderOfItsFile(t *testing.T) {
	app := &starling.App{
		Name: "web", Home: "eu", Revision: 3, Source: starling.SourceSpec{Git: "repo"},
		Build: &starling.BuildSpec{Output: "out", Workers: "big"}, Deploy: starling.DeploySpec{Targets: "all", Port: 80, Keep: 2},
	}
	text := piped.App(app, nil)
	wantParts(t, columnGapRE.ReplaceAllString(text, "$1|"), "\nSOURCE\ngit|\"repo\"\n\nBUILD\n", "\noutput|\"out\"\n", "\nport|80\n")
	var headings []string
	for paragraph := range strings.SplitSeq(text, "\n\n") {
		headings = append(headings, firstLine(paragraph))
	}
	wantText(t, strings.Join(headings, "; "), "web: revision 3, home eu; SOURCE; BUILD; DEPLOY; no releases yet")
	releases := []*starling.Release{{Generation: release(4), Artifact: digestA, SHA: shaA, Deployment: "d-1", At: noon}}
	const table = "RELEASE|ARTIFACT|SHA|DEPLOYMENT|SINCE\n4|aa0000000000|0123456789ab|d-1|"
	wantRows(t, strings.TrimPrefix(terminal.App(app, releases), strings.TrimSuffix(text, "no releases yet\n")), table+"2100-01-02 12:00:00")
	wantRows(t, piped.Releases(releases), table+noon.Format(time.DateTime))
}
