package treecheck

import (
	"debug/elf"
	"fmt"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/starlingdeploy/starling/pkg/starling"
)

func TestProgramsOfAnotherArchitectureAreNamed(t *testing.T) {
	const x64, arm64 = elf.EM_X86_64, elf.EM_AARCH64
	type programs map[string]elf.Machine
	for _, c := range []struct {
		programs programs
		want     string
	}{
		{programs{"bin/a": x64, "bin/b": arm64}, `the arm64 release contains amd64 code: "bin/a"`},
		{programs{"libz.so.1": x64}, "libz.so.1"},
		{programs{"a.cpython-311-x86_64-linux-gnu.so": x64, "b.cpython-311-aarch64-linux-gnu.so": arm64}, "a.cpython"},
		{programs{"a-linux-x64/a.node": x64, "b-linux-arm64/b.node": arm64}, "a.node"},
		{programs{"arm64/a.so": x64, "arm64/b.so": arm64}, "a.so"},
		{programs{"a/prebuilds/linux-x64/a.node": x64}, "a.node"},
		{programs{"1.so": x64, "2.so": x64, "3.so": x64, "4.so": x64, "5.so": x64, "6.so": x64}, "1 more"},
		{programs{"p/linuxmusl-x64/a.node": x64, "p/android-arm/a.armv7.node": elf.EM_ARM, "p/linux-arm64/a.armv8.node": arm64}, ""},
		{programs{"a/prebuilds/linux-x64/a.node": x64, "a/build/Release/a.node": arm64}, ""},
		{programs{"bin/tool_amd64": x64, "bin/tool_arm64": arm64}, ""},
		{programs{"bin/probe": elf.EM_BPF, "not-executable": x64}, ""},
	} {
		tree := fstest.MapFS{}
		files := []starling.File{{Path: "never-opened.js", Kind: starling.KindFile, Mode: 0o755, Size: 99}}
		for name, machine := range c.programs {
			tree[name] = &fstest.MapFile{Data: append(fmt.Appendf(nil, "%-16s", elf.ELFMAG), byte(elf.ET_DYN), 0, byte(machine), 0)}
			f := starling.File{Path: name, Kind: starling.KindFile, Size: headerBytes}
			if strings.HasPrefix(name, "bin/") {
				f.Mode = 0o755
			}
			files = append(files, f)
		}
		got := strings.Join(Warnings(tree, files, "arm64"), "\n")
		if !strings.Contains(got, c.want) || c.want == "" && got != "" {
			t.Errorf("%v: got %q, want %q", c.programs, got, c.want)
		}
		if got := Warnings(tree, files, ""); got != nil {
			t.Errorf("without an architecture: %q", got)
		}
	}
}
