package container

import (
	"bytes"
	"debug/elf"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/starlingdeploy/starling/agent/proc"
)

// InitArg, after the keeper's arguments, makes the program call Init with the rest.
const InitArg = "--init"

const (
	initMount  = proc.InitDir
	initName   = "init"
	loaderName = "ld.so"
)

// Init is process 1 of a container. The kernel discards signals that process 1 does not handle, so a program without a
// handler could not be stopped there. Init starts argv, forwards signals, reaps orphans, and returns the program's exit code.
func Init(argv []string) int {
	if err := renumberThreads(); err != nil {
		fmt.Fprintln(os.Stderr, "starling:", err)
		return 126
	}
	signals := make(chan os.Signal, 64)
	signal.Notify(signals)
	pid, err := startProgram(argv, proc.LaunchedEnv())
	if err != nil {
		fmt.Fprintln(os.Stderr, "starling:", err)
		if errors.Is(err, exec.ErrNotFound) || errors.Is(err, fs.ErrNotExist) {
			return 127
		}
		return 126
	}
	go func() {
		for s := range signals {
			if s != unix.SIGCHLD && s != unix.SIGURG { // Go uses SIGURG itself
				_ = unix.Kill(pid, s.(unix.Signal)) // it may have just exited
			}
		}
	}()
	for {
		var status unix.WaitStatus
		switch exited, err := unix.Wait4(-1, &status, 0, nil); {
		case exited == pid && status.Signaled():
			return 128 + int(status.Signal())
		case exited == pid:
			return status.ExitStatus()
		case err != nil && !errors.Is(err, unix.EINTR):
			fmt.Fprintln(os.Stderr, "starling:", err)
			return 126
		}
	}
}

func startProgram(argv, env []string) (int, error) {
	if len(argv) == 0 {
		return 0, errors.New("the container has no command")
	}
	if err := os.Setenv("PATH", proc.ValueOf(env, "PATH")); err != nil {
		return 0, err
	}
	file, err := exec.LookPath(argv[0])
	if err != nil && !errors.Is(err, exec.ErrDot) {
		return 0, err
	}
	pid, err := startWithFixedPID(file, argv, env)
	if err != nil {
		return 0, explainStart(file, err)
	}
	return pid, nil
}

// explainStart says why the kernel does not execute a file that exists.
func explainStart(file string, err error) error {
	switch {
	case errors.Is(err, unix.ENOENT):
		return fmt.Errorf("start %s: %w: its interpreter is missing: check its #! line and line endings, or the C library that it was built for", file, err)
	case errors.Is(err, unix.ENOEXEC):
		return fmt.Errorf("start %s: %w: it has no #! line, or is built for another architecture", file, err)
	}
	return fmt.Errorf("start %s: %w", file, err)
}

// initCommand returns how a container runs the init that installInit put into dir.
func initCommand(dir string) ([]string, error) {
	program := filepath.Join(initMount, initName)
	_, err := os.Stat(filepath.Join(dir, loaderName))
	if errors.Is(err, fs.ErrNotExist) {
		return []string{program}, nil
	}
	return []string{filepath.Join(initMount, loaderName), "--library-path", initMount, program}, err
}

// installInit copies program to dir. If it is dynamically linked, it also copies the loader and the libraries, which
// this process has loaded too, because an image may have no C library or another one.
func installInit(dir, program string) error {
	if err := errors.Join(os.MkdirAll(dir, 0o755), os.Chmod(dir, 0o755)); err != nil {
		return err
	}
	files, err := sharedObjects(program)
	if err != nil {
		return fmt.Errorf("install the containers' init: %w", err)
	}
	if files[loaderName] == "" {
		err = os.RemoveAll(filepath.Join(dir, loaderName))
	}
	files[initName] = program
	for name, source := range files {
		err = errors.Join(err, replaceFile(filepath.Join(dir, name), source))
	}
	return err
}

// sharedObjects returns the paths of a program's loader and libraries, by the names under which it needs them.
func sharedObjects(program string) (map[string]string, error) {
	f, err := elf.Open(program)
	if err != nil {
		return nil, err
	}
	defer func() { _ = f.Close() }() // only read
	files := map[string]string{}
	i := slices.IndexFunc(f.Progs, func(p *elf.Prog) bool { return p.Type == elf.PT_INTERP })
	if i < 0 {
		return files, nil
	}
	loader, err := io.ReadAll(f.Progs[i].Open())
	if err != nil {
		return nil, err
	}
	files[loaderName] = string(bytes.TrimRight(loader, "\x00"))
	needed, err := f.ImportedLibraries()
	if err != nil {
		return nil, err
	}
	mapped, err := os.ReadFile("/proc/self/maps")
	if err != nil {
		return nil, err
	}
	for _, name := range needed {
		for word := range strings.FieldsSeq(string(mapped)) {
			if path := filepath.Join(filepath.Dir(word), name); files[name] == "" && strings.Contains(word, ".so") && unix.Access(path, unix.R_OK) == nil {
				files[name] = path
			}
		}
	}
	return files, nil
}

// replaceFile copies source to name by way of a rename, so running containers keep the previous file.
func replaceFile(name, source string) error {
	from, err := os.Open(source)
	if err != nil {
		return err
	}
	defer func() { _ = from.Close() }() // only read
	to, err := os.Create(name + ".new")
	if err != nil {
		return err
	}
	_, err = io.Copy(to, from)
	if err := errors.Join(err, to.Chmod(0o755), to.Close()); err != nil {
		return err
	}
	return os.Rename(name+".new", name)
}
