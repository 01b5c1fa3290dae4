package view

import (
	"testing"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestWrittenFilesHaveAWarningForEachRelease(t *testing.T) {
	const (
		running = "warning: the app has written files beside its code, which it no longer sees after a deployment, and may not see after a crash or restart: "
		until   = " until that release is removed, and are then set aside."
	)
	wantLines(t, WrittenWarning([]starling.WrittenFiles{
		{Region: "eu", Machine: "m1", Dir: "/a/r1", Paths: []string{"x", "y"}, Count: 5, Partial: true},
		{Region: "eu", Machine: "m1", Dir: "/a/r2", Paths: []string{"aside/z"}, Count: 1, Previous: true},
		{Region: "us", Machine: "m2", Dir: "/b/r1"},
		{Region: "us", Machine: "m3", Dir: "/b/r1"},
		{Region: "us", Machine: "m4", Dir: "/b/r3", Paths: []string{"x"}, Count: 1},
		{Region: "ap", Machine: "m5", Dir: "/b/r3"},
		{Region: "ap", Machine: "m5", Dir: "/apps/shop/aside", Paths: []string{"1/x"}, Count: 1, Previous: true, SetAside: true},
	}), running+"at least x, y and 3 more",
		"  They remain below /a/r1 on eu/m1 (there are more on us/m2 and 1 more)"+until,
		"warning: an earlier release left files beside its code, which the running one does not have: aside/z (a restart or rollback has moved those in aside/, so the app no longer sees them)",
		"  They remain below /a/r2 on eu/m1"+until,
		running+"x", "  They remain below /b/r3 on us/m4 (there are more on ap/m5)"+until,
		"warning: removed releases had written files beside their code: 1/x", "  They are kept below /apps/shop/aside on ap/m5, until you run: starling app clean shop",
		"  Store such files in $STARLING_DATA_DIR, which is kept across releases.")
}

func TestADeletionDoesNotAdviseCleaningTheApp(t *testing.T) {
	aside := []starling.WrittenFiles{{Region: "ap", Machine: "m5", Dir: "/apps/shop/aside", Paths: []string{"1/x"}, Count: 1, SetAside: true}}
	wantLines(t, WrittenWarningBefore(starling.OrderDelete, aside),
		"warning: removed releases had written files beside their code: 1/x", "  They are kept below /apps/shop/aside on ap/m5, until you remove that directory",
		"  Store such files in $STARLING_DATA_DIR, which is kept across releases.")
}
