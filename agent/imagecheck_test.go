package agent

import (
	"archive/tar"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/starlingdeploy/starling/agent/internal/testapp"
	"github.com/starlingdeploy/starling/internal/testenv"
	"github.com/starlingdeploy/starling/internal/testenv/testimage"
	"github.com/starlingdeploy/starling/pkg/starling"
)

func onlyFetch(g *starling.Goal) { g.Stage = starling.StageFetch }

func TestAnImageThatCannotStartIsNeverStaged(t *testing.T) {
	testenv.Heavy(t)
	m := containerMachine(t)
	files := helperImage(t, "v1", "ok", func(img *testimage.Image) {
		img.Config.Volumes = map[string]struct{}{"/opt/link": {}}
		link := testimage.Entry{Name: "opt/link", Typeflag: tar.TypeSymlink, Linkname: "/srv/data"}
		img.Layers = append(img.Layers, testimage.Layer(link, testimage.Entry{Name: "plain", Mode: 0o644}), testimage.Files(map[string][]byte{
			"crlf": []byte("#!/bin/sh\r\n"), "foreign": []byte("\x7fELF\x00\x00"), "writes": []byte("#!/bin/sh\necho > /state/ran\n"),
		}))
	})
	m.deploy(files, starling.MachineHealthy, inContainer)
	for want, c := range map[string]starling.Container{
		"not found":            {Entrypoint: []string{"absent"}},
		"permission denied":    {Entrypoint: []string{"/plain"}},
		"line endings":         {Entrypoint: []string{"/crlf"}},
		"another architecture": {Entrypoint: []string{"/foreign"}},
		`user "nobody"`:        {User: "nobody"},
		"container.data_dir":   {DataDir: "/plain"},
		"would hide the other": {Volumes: map[string]string{"a": "/opt/link", "b": "/srv"}},
		"which is not kept":    {Volumes: map[string]string{"a": "/opt"}},
		"only directories":     {Volumes: map[string]string{"v": "/plain"}},
	} {
		if got := m.deploy(files, starling.MachineFailed, inContainer, onlyFetch, func(g *starling.Goal) { g.Deploy.Container = &c }).Reason; !strings.Contains(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	for want, edit := range map[string]func(*starling.Goal){
		`"curl" for health.exec`: func(g *starling.Goal) {
			g.Deploy.Health = &starling.Health{Exec: []string{"curl"}}
		},
		`"bash" for hooks.post`: func(g *starling.Goal) {
			g.Deploy.Hooks.Post = []string{"bash"}
		},
		"UNSET": func(g *starling.Goal) { g.Deploy.Env = map[string]string{"A": "$UNSET"} },
	} {
		if got := m.deploy(files, starling.MachineFailed, inContainer, onlyFetch, edit).Reason; !strings.Contains(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	for _, program := range []string{"/writes", "/state/made-by-a-hook"} {
		m.deploy(files, starling.MachineStaged, inContainer, onlyFetch, func(g *starling.Goal) {
			g.Deploy.Secrets, g.Deploy.Ports, g.Deploy.Env = []string{"TOKEN"}, map[string]int{"a": 0}, map[string]string{"A": "$TOKEN $PORT $PORT_A $HOME"}
			g.Deploy.Container = &starling.Container{Entrypoint: []string{program}, DataDir: "/state", Volumes: map[string]string{"v": "/app"}}
		})
	}
	if _, err := os.Stat(m.app(volumesName, "v")); err == nil || testapp.ReadFileOr(m.app("data", "ran"), "") != "" || m.version() != "v1" {
		t.Error("staging has changed the app")
	}
}

func TestAnImageWaitsForDiskSpace(t *testing.T) {
	testenv.Heavy(t)
	m := containerMachine(t)
	store := filepath.Join(m.dir, containersDir)
	if err := errors.Join(os.MkdirAll(store, 0o700), unix.Mount("tmpfs", store, "tmpfs", 0, "size=1g,mode=700")); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := unix.Unmount(store, unix.MNT_DETACH); err != nil {
			t.Error(err)
		}
	})
	leave := func(blocks uint64) {
		var fs unix.Statfs_t
		if err := errors.Join(unix.Statfs(store, &fs), unix.Mount("", store, "", unix.MS_REMOUNT, fmt.Sprint("nr_blocks=", fs.Blocks-fs.Bfree+blocks))); err != nil {
			t.Fatal(err)
		}
	}
	m.deploy(helperImage(t, "v1", "ok", nil), starling.MachineHealthy, inContainer)
	leave(16)
	seq := m.submit(helperImage(t, "v2", "ok", func(img *testimage.Image) {
		img.Layers = append(img.Layers, testimage.Files(map[string][]byte{"large": noise(1, 2<<20)}))
	}), inContainer)
	m.awaitReport("a full disk", func(r starling.MachineReport) bool {
		return r.State == starling.MachineFetching && strings.Contains(r.Reason, "disk is full")
	})
	leave(1 << 16)
	if m.await(seq, starling.MachineHealthy); m.version() != "v2" {
		t.Error("v2 does not run")
	}
}

func TestAnUpdateBehindTheProxyNeedsNoTrialContainer(t *testing.T) {
	testenv.Heavy(t)
	m := containerMachine(t)
	m.deploy(helperImage(t, "v1", "ok", nil), starling.MachineHealthy, inContainer, proxied)
	broken := func(edit func(*testimage.Image)) map[string][]byte {
		return helperImage(t, "v2", "ok", func(img *testimage.Image) {
			img.Config.Entrypoint, img.Layers = []string{"/crlf"}, append(img.Layers, testimage.Files(map[string][]byte{"crlf": []byte("#!/bin/sh\r\n")}))
			edit(img)
		})
	}
	alike := broken(func(*testimage.Image) {})
	m.deploy(alike, starling.MachineStaged, inContainer, proxied, onlyFetch)
	if got := m.deploy(alike, starling.MachineFailed, inContainer, proxied).Reason; !strings.Contains(got, "line endings") || m.version() != "v1" {
		t.Errorf("%s serves after %q", m.version(), got)
	}
	// These would stop the running release first.
	m.deploy(broken(func(img *testimage.Image) { img.Config.User = "" }), starling.MachineFailed, inContainer, proxied, onlyFetch)
	m.deploy(broken(func(img *testimage.Image) { img.Config.Volumes = map[string]struct{}{"/v": {}} }), starling.MachineFailed, inContainer, proxied, onlyFetch)
}
