package view

import (
	"testing"
	"time"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestObjectStoreOfTheFirstRegionThatHasOne(t *testing.T) {
	wantText(t, ObjectStoreText([]starling.RegionStatus{{}}), "")
	for want, s := range map[string]starling.ObjectStoreStatus{
		"not read yet": {},
		"artifacts 0, backlog 0 (0 B), last snapshot none":                                        {Listed: true},
		"artifacts 1, backlog 2 (3 B), last snapshot 2100-01-02 12:00:00":                         {Listed: true, Stored: 1, Backlog: 2, BacklogBytes: 3, LastSnapshot: noon},
		"not read yet\n  The backup is not healthy. It has no snapshot yet.\n  Live directory: d": {CheckedAt: noon, Directory: "d"},
	} {
		s.URL = "s3://b"
		wantLines(t, ObjectStoreText([]starling.RegionStatus{{ObjectStore: &s}, {ObjectStore: &starling.ObjectStoreStatus{}}}), "Object store s3://b: "+want)
	}
}

func TestBackupHealthSaysWhatARestoreWouldLose(t *testing.T) {
	const mayFail = "not healthy. A restore or a refill may fail: see the warnings."
	for _, c := range []struct {
		s    starling.ObjectStoreStatus
		want string
	}{
		{starling.ObjectStoreStatus{Healthy: true}, "healthy. A restore would lose no changes."},
		{starling.ObjectStoreStatus{Healthy: true, UnsavedMS: 1}, "healthy. A restore would lose the changes of the last 1s, since 2100-01-02 12:00:00."},
		{starling.ObjectStoreStatus{Error: "denied", UnsavedMS: 61_600}, "not healthy. A restore would lose the changes of the last 1m2s, since 2100-01-02 12:00:00."},
		{starling.ObjectStoreStatus{Error: "denied"}, mayFail},
		{starling.ObjectStoreStatus{Problems: &[]starling.ObjectStoreProblem{{}}, UnsavedMS: 1}, mayFail},
		{starling.ObjectStoreStatus{}, "not healthy. The key has changed, and the first snapshot with it is due within 30s."},
		{starling.ObjectStoreStatus{Incomplete: 1}, "not healthy.\n  Running releases and rollback targets whose files it lacks: 1"},
	} {
		c.s.CheckedAt, c.s.RestorableUntil = noon.Add(time.Hour), noon
		wantLines(t, backupHealthText(&c.s), "  The backup is "+c.want)
	}
}
