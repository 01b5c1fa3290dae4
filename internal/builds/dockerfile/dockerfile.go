// Package dockerfile reads what workers and starling init need to know of a Dockerfile: the stages that a target uses,
// their base images, mounts and syntax, and the settings of the resulting image. BuildKit's parser does the parsing.
// It reads no image, so it knows nothing of what a base image declares.
package dockerfile

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"maps"
	"runtime"
	"slices"
	"strconv"
	"strings"

	"github.com/moby/buildkit/frontend/dockerfile/parser"
	"github.com/moby/buildkit/frontend/dockerfile/shell"
)

// MaxBytes bounds a Dockerfile.
const MaxBytes = 1 << 20

const maxStages, maxUnusedArgs = 256, 256

// Options select what is built.
type Options struct {
	Target string // empty: the last stage
	Args   map[string]string
	Arch   string // empty: that of this computer
}

// File is a parsed Dockerfile.
type File struct {
	Target *Stage
	// Used are the stages that Target depends on, and Target, in the order of the file.
	Used []*Stage
	// Args are the names of all ARG instructions.
	Args []string

	text   string
	arch   string
	stages []*Stage
}

// Stage is a FROM instruction and those that follow it.
type Stage struct {
	Name   string
	Parent *Stage // nil if the base is an image or scratch
	// Instructions start with FROM.
	Instructions []Instruction
	// Env has the ENV variables of the stage and its parents.
	Env map[string]string

	arch   string
	vars   map[string]string // Env, and the arguments in scope
	unused []string          // see Instruction.Values
}

// Instruction is one step of a stage.
type Instruction struct {
	Command string // in upper case
	Line    int
	// Flags are as in --from=build, with variables expanded.
	Flags []string
	// Words are the operands. Variables are expanded wherever a builder does that, and unknown ones are empty.
	Words   []string
	Heredoc bool
	// ExecForm says that the operands are a JSON array.
	ExecForm bool
	// Values lists, as NAME[=VALUE], the build arguments that this instruction is the first to use, or may use.
	Values   []string
	HidesEnv bool // an ARG has the name of an earlier ENV

	node *parser.Node
}

// Text returns an instruction as one line, without its heredocs.
func (in Instruction) Text() string { return in.node.Original }

// Parse reads a Dockerfile of at most MaxBytes.
func Parse(text []byte, opts Options) (*File, error) {
	if len(text) > MaxBytes {
		return nil, fmt.Errorf("the file is larger than %d bytes", MaxBytes)
	}
	text, err := decode(text)
	if err != nil {
		return nil, err
	}
	tree, err := parser.Parse(bytes.NewReader(text))
	if at, ok := errors.AsType[*parser.LocationError](err); ok && len(at.Locations) > 0 && len(at.Locations[0]) > 0 && at.Locations[0][0].Start.Line > 0 {
		return nil, fmt.Errorf("line %d: %w", at.Locations[0][0].Start.Line, err)
	} else if err != nil {
		return nil, err
	}
	f := &File{text: string(text), arch: cmp.Or(opts.Arch, runtime.GOARCH)}
	r := reader{File: f, lex: shell.NewLex(tree.EscapeToken), given: opts.Args, global: PlatformArgs(f.arch)}
	for _, node := range tree.AST.Children {
		if err := r.read(node); err != nil {
			return nil, fmt.Errorf("line %d: %w", node.StartLine, err)
		}
	}
	if len(f.stages) == 0 {
		return nil, errors.New("the file has no FROM instruction")
	}
	if f.Target = f.stages[len(f.stages)-1]; opts.Target != "" {
		if f.Target = f.named(opts.Target); f.Target == nil {
			return nil, fmt.Errorf("the file has no stage named %q", opts.Target)
		}
	}
	used := map[*Stage]bool{}
	f.markUsed(f.Target, used)
	f.Used = slices.DeleteFunc(slices.Clone(f.stages), func(s *Stage) bool { return !used[s] })
	return f, nil
}

// PlatformArgs returns the predefined arguments of a build for an architecture.
func PlatformArgs(arch string) map[string]string {
	return map[string]string{
		"BUILDOS": "linux", "BUILDARCH": runtime.GOARCH, "BUILDPLATFORM": "linux/" + runtime.GOARCH,
		"TARGETOS": "linux", "TARGETARCH": arch, "TARGETPLATFORM": "linux/" + arch,
	}
}

// Lineage returns the instructions that make up a stage's image: those of its parents, then its own.
func (s *Stage) Lineage() []Instruction {
	if s == nil {
		return nil
	}
	return append(s.Parent.Lineage(), s.Instructions...)
}

func (f *File) named(name string) *Stage {
	for _, s := range slices.Backward(f.stages) {
		if s.Name != "" && strings.EqualFold(s.Name, name) {
			return s
		}
	}
	return nil
}

// stage returns the stage that a "from" option names, or nil if it names an image.
func (f *File) stage(from string) *Stage {
	if i, err := strconv.Atoi(from); err == nil && i >= 0 && i < len(f.stages) {
		return f.stages[i]
	}
	return f.named(from)
}

func (f *File) markUsed(s *Stage, used map[*Stage]bool) {
	if s == nil || used[s] {
		return
	}
	used[s] = true
	f.markUsed(s.Parent, used)
	for _, in := range s.Instructions {
		for _, flag := range in.Flags {
			f.markUsed(f.stage(sourceOf(flag)), used)
		}
	}
}

// reader adds instructions to a File.
type reader struct {
	*File
	lex           *shell.Lex
	given, global map[string]string // arguments of the build, and those declared before the first stage
	expandedBytes int
}

func (r *reader) read(node *parser.Node) error {
	in := Instruction{Command: strings.ToUpper(node.Value), Line: node.StartLine, Heredoc: len(node.Heredocs) > 0, ExecForm: node.Attributes["json"], node: node}
	in.Words = in.Written()
	s := &Stage{vars: r.global}
	if len(r.stages) > 0 && in.Command != "FROM" {
		s = r.stages[len(r.stages)-1]
	}
	var err error
	if in.Flags, err = r.expand(node.Flags, s.vars); err != nil {
		return err
	}
	if slices.Contains([]string{"FROM", "ARG", "ENV", "EXPOSE", "VOLUME", "COPY", "ADD", "WORKDIR", "USER"}, in.Command) {
		if in.Words, err = r.expand(in.Words, s.vars); err != nil {
			return err
		}
	}
	usesAll := in.Command == "RUN" || in.Heredoc || len(s.unused) > maxUnusedArgs
	s.unused = slices.DeleteFunc(s.unused, func(arg string) (used bool) {
		name, _, _ := strings.Cut(arg, "=")
		if used = usesAll || strings.Contains(in.Text(), "$"+name) || strings.Contains(in.Text(), "${"+name); used {
			in.Values = append(in.Values, arg)
		}
		return used
	})
	switch {
	case in.Command == "FROM":
		return r.beginStage(in)
	case in.Command == "ARG":
		r.declare(s, &in)
	case len(r.stages) == 0:
		return fmt.Errorf("%.40s comes before the first FROM", in.Command)
	case in.Command == "ENV":
		for w := in.Words; len(w) >= 3; w = w[3:] { // name, value and separator
			s.Env[w[0]], s.vars[w[0]] = w[1], w[1]
		}
	}
	s.Instructions = append(s.Instructions, in)
	return nil
}

func (r *reader) beginStage(from Instruction) error {
	s := &Stage{Instructions: []Instruction{from}, Env: map[string]string{}, vars: map[string]string{}, arch: r.arch}
	switch w := from.Words; {
	case len(r.stages) == maxStages:
		return fmt.Errorf("the file has more than %d stages", maxStages)
	case len(w) == 3 && strings.EqualFold(w[1], "AS"):
		s.Name = w[2]
	case len(w) != 1:
		return errors.New("write FROM IMAGE, or FROM IMAGE AS NAME")
	}
	if s.Parent = r.named(from.Words[0]); s.Parent != nil {
		s.Env, s.vars, s.unused, s.arch = maps.Clone(s.Parent.Env), maps.Clone(s.Parent.vars), slices.Clone(s.Parent.unused), s.Parent.arch
	}
	if platform, _ := from.Flag("platform"); platform != "" {
		s.arch, _, _ = strings.Cut(strings.TrimPrefix(platform, "linux/"), "/")
		s.arch = cmp.Or(map[string]string{"x86_64": "amd64", "aarch64": "arm64", "linux": runtime.GOARCH}[s.arch], s.arch)
	}
	r.stages = append(r.stages, s)
	return nil
}

func (r *reader) declare(s *Stage, in *Instruction) {
	for _, arg := range in.Words {
		name, value, hasValue := strings.Cut(arg, "=")
		r.Args = append(r.Args, name)
		if given, ok := r.given[name]; ok {
			value, hasValue = given, true
		} else if !hasValue {
			value, hasValue = r.global[name]
		}
		if hasValue {
			_, isEnv := s.Env[name]
			s.vars[name], in.HidesEnv = value, in.HidesEnv || isEnv
			name += "=" + value
		}
		s.unused = append(s.unused, name)
	}
}
