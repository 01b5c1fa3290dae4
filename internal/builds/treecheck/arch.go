package treecheck

import (
	"debug/elf"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/starlingdeploy/starling/pkg/starling"
)

const headerBytes = elf.EI_NIDENT + 4 // up to e_type and e_machine

// processors omits targets such as BPF and GPUs, whose code is valid on any machine.
var processors = map[elf.Machine]string{
	elf.EM_X86_64: "amd64", elf.EM_AARCH64: "arm64", elf.EM_386: "386", elf.EM_ARM: "arm", elf.EM_RISCV: "riscv",
	elf.EM_PPC64: "ppc64", elf.EM_S390: "s390x", elf.EM_MIPS: "mips", elf.EM_LOONGARCH: "loong64",
}

// platformRE splits a path at its first platform name, as in prebuilds/linux-x64/addon.node.
var platformRE = regexp.MustCompile(`(?i)^(|.*?[-_./])(?:(?:linux|musl|glibc|alpine|android|[a-z]+bsd|sunos)[-_./]?)*` +
	`(amd64|x64|x86[-_]64|x86|ia32|i?[36]86|aarch64|arm(?:64|32|hf|el|v\d[a-z]*)?|(?:riscv|ppc|s390|mips|loong)[a-z\d]*)(?:[-_./]|$)`)

// program is an ELF executable or shared library.
type program struct{ path, arch string }

func archWarnings(tree fs.FS, files []starling.File, arch string) (warnings []string) {
	programs, err := findPrograms(tree, files)
	wrong := mismatches(programs, arch)
	for _, p := range wrong[:min(len(wrong), maxNamedFiles)] {
		warnings = append(warnings, fmt.Sprintf("the %s release contains %s code: %.200q", arch, p.arch, p.path))
	}
	if more := len(wrong) - maxNamedFiles; more > 0 {
		warnings = append(warnings, fmt.Sprintf("the %s release contains %d more like these", arch, more))
	}
	if len(wrong) > 0 {
		warnings = append(warnings, fmt.Sprintf("%s machines cannot run this code: cross-compile it, or build it on %[1]s", arch))
	}
	if err != nil {
		warnings = append(warnings, fmt.Sprintf("the architecture of some files in the %s release was not checked: %v", arch, err))
	}
	return warnings
}

// findPrograms lists the ELF programs of a tree. After an error, it returns those that it has found so far too.
func findPrograms(tree fs.FS, files []starling.File) (programs []program, _ error) {
	checked := 0
	for _, f := range files {
		if !mayBeProgram(f) {
			continue
		}
		if checked++; checked > maxCheckedFiles {
			return programs, fmt.Errorf("more than %d files are executable", maxCheckedFiles)
		}
		arch, err := readArch(tree, f.Path)
		if err != nil {
			return programs, err
		}
		if arch != "" {
			programs = append(programs, program{f.Path, arch})
		}
	}
	return programs, nil
}

// mayBeProgram decides from the manifest alone, so that most files are not opened.
func mayBeProgram(f starling.File) bool {
	if f.Size < headerBytes {
		return false
	}
	switch path.Ext(f.Path) {
	case ".so", ".node":
		return true
	case ".js", ".ts", ".json", ".map", ".md", ".py", ".rb", ".php", ".sh", ".html", ".css":
		return false
	}
	return f.Mode&0o111 != 0 || strings.Contains(path.Base(f.Path), ".so.")
}

// readArch returns "" unless the file is a program for one of the processors.
func readArch(tree fs.FS, name string) (string, error) {
	f, err := tree.Open(name)
	if err != nil {
		return "", err
	}
	var header [headerBytes]byte
	_, err = io.ReadFull(f, header[:])
	if err := errors.Join(err, f.Close()); err != nil || string(header[:len(elf.ELFMAG)]) != elf.ELFMAG {
		return "", err
	}
	var order binary.ByteOrder = binary.LittleEndian
	if elf.Data(header[elf.EI_DATA]) == elf.ELFDATA2MSB {
		order = binary.BigEndian
	}
	if kind := elf.Type(order.Uint16(header[elf.EI_NIDENT:])); kind != elf.ET_EXEC && kind != elf.ET_DYN {
		return "", nil
	}
	return processors[elf.Machine(order.Uint16(header[elf.EI_NIDENT+2:]))], nil
}

// mismatches keeps the programs that arch cannot run, except those of packages that also have a variant for arch.
func mismatches(programs []program, arch string) []program {
	variants := map[string]string{} // the platform name of a usable program, by the path before it
	for _, p := range programs {
		if p.arch != arch {
			continue
		}
		if m := platformRE.FindStringSubmatch(p.path); m != nil {
			variants[m[1]] = m[2]
		} else if dir, _, ok := strings.Cut(p.path, "build/Release/"); ok { // node-gyp compiles an addon that has no prebuild
			variants[dir+"prebuilds/"] = arch
		}
	}
	return slices.DeleteFunc(programs, func(p program) bool {
		if p.arch == arch || p.arch == "386" && arch == "amd64" {
			return true
		}
		m := platformRE.FindStringSubmatch(p.path)
		return m != nil && variants[m[1]] != "" && variants[m[1]] != m[2]
	})
}
