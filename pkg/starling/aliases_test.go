package starling_test

import (
	"bytes"
	"cmp"
	"flag"
	"fmt"
	"go/ast"
	"go/format"
	"go/parser"
	"go/token"
	"go/types"
	"maps"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

const (
	rootDir    = "../.."
	domainPath = "github.com/starlingdeploy/starling/pkg/starling"
)

var updateAliases = flag.Bool("update", false, "regenerate aliases.go in the repository's root")

// The root package exports exactly the released names, and those that the public packages need.
func TestRootAliasesAreCurrent(t *testing.T) {
	domain := parsePackage(t, ".")
	var public []*ast.File
	for _, dir := range []string{"artifact", "client", "delta", "pki", "swarm", "webhook"} {
		public = append(public, parsePackage(t, filepath.Join(rootDir, dir))...)
	}
	needed := neededNames(domain, public, releasedNames(t))
	file, want := filepath.Join(rootDir, "aliases.go"), generateAliases(t, domain, needed)
	if *updateAliases {
		if err := os.WriteFile(file, want, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if !bytes.Equal(readFile(t, file), want) {
		t.Error("aliases.go is out of date: run `make generate`")
	}
	for _, e := range exports(parsePackage(t, rootDir)) {
		if !needed[e.name] {
			t.Errorf("the root package exports %s, which is neither released nor needed by a public package", e.name)
		}
	}
}

func TestRootAliasesAreDocumented(t *testing.T) {
	for _, e := range exports(parsePackage(t, rootDir)) {
		if text := strings.TrimSpace(e.doc.Text()); text == "" || text == definitionLink(e.name) {
			t.Errorf("%s has no documentation: add it in pkg/starling and run `make generate`", e.name)
		}
	}
}

func TestRootAliasesOmitUnneededNames(t *testing.T) {
	domain := parseFile(t, "domain.go", `package starling
		type Released struct { Unused []Field; embedded; private Unused }
		type embedded struct { P Promoted }
		func (*Released) Method(other.Unused) Result { return Helper() }
		func (Released) private() Unused
		func Helper() Result
		type ( Field int; Promoted int; Result int; Param int; Unused int )
		const ( First Field = iota; Second; Limit = 1; Other Unused = 2 )`)
	public := parseFile(t, "client.go", `package client
		type Client struct { private starling.Unused }
		func (*Client) Call(starling.Param) { starling.Helper() }
		type private struct { Field starling.Unused }
		func (private) Call(starling.Unused)`)
	files := []*ast.File{domain}
	source := generateAliases(t, files, neededNames(files, []*ast.File{public}, []string{"Released"}))
	var got []string
	for _, e := range exports([]*ast.File{parseFile(t, "aliases.go", string(source))}) {
		got = append(got, e.name)
	}
	if want := strings.Fields("Released Field Promoted Result Param First Second"); !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func readFile(t *testing.T, name string) []byte {
	t.Helper()
	b, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func parseFile(t *testing.T, name, source string) *ast.File {
	t.Helper()
	file, err := parser.ParseFile(token.NewFileSet(), name, source, parser.ParseComments|parser.SkipObjectResolution)
	if err != nil {
		t.Fatal(err)
	}
	return file
}

func parsePackage(t *testing.T, dir string) (files []*ast.File) {
	t.Helper()
	names, err := filepath.Glob(filepath.Join(dir, "*.go"))
	if err != nil || len(names) == 0 {
		t.Fatalf("no Go files in %s: %v", dir, err)
	}
	for _, name := range names {
		if !strings.HasSuffix(name, "_test.go") {
			files = append(files, parseFile(t, name, string(readFile(t, name))))
		}
	}
	return files
}

// releasedNames returns the names that the root package exported in any release.
func releasedNames(t *testing.T) (names []string) {
	t.Helper()
	fact := regexp.MustCompile(`(?m)^go starling\.(\w+) `)
	for _, m := range fact.FindAllSubmatch(readFile(t, filepath.Join(rootDir, "packaging/compat/testdata/interfaces.txt")), -1) {
		names = append(names, string(m[1]))
	}
	return names
}

// neededNames returns the domain's names that are reachable from released names or from the API of the public files.
func neededNames(domain, public []*ast.File, released []string) map[string]bool {
	var roots []string
	for _, e := range exports(public) {
		roots = append(roots, e.name)
	}
	names := slices.Clone(released)
	for name := range reachable(apiGraph(public), roots) {
		if name, ok := strings.CutPrefix(name, "starling."); ok {
			names = append(names, name)
		}
	}
	needed := reachable(apiGraph(domain), names)
	maps.DeleteFunc(needed, func(name string, _ bool) bool { return !token.IsExported(name) })
	return needed
}

func reachable(graph map[string][]string, roots []string) map[string]bool {
	seen := map[string]bool{}
	for queue := slices.Clone(roots); len(queue) > 0; queue = queue[1:] {
		if name := queue[0]; !seen[name] {
			seen[name] = true
			queue = append(queue, graph[name]...)
		}
	}
	return seen
}

// apiGraph maps each top-level name to the names that its users need: the types in its signature, exported fields
// and exported methods, and for a type also its constants.
func apiGraph(files []*ast.File) map[string][]string {
	graph := map[string][]string{}
	add := func(name string, typ ast.Expr) { graph[name] = append(graph[name], typeNames(typ)...) }
	for _, decl := range declarations(files) {
		switch decl := decl.(type) {
		case *ast.FuncDecl:
			if decl.Recv == nil {
				add(decl.Name.Name, decl.Type)
			} else if decl.Name.IsExported() {
				add(typeNames(decl.Recv.List[0].Type)[0], decl.Type)
			}
		case *ast.GenDecl:
			var typ ast.Expr // a constant without a value repeats the previous type
			for _, spec := range decl.Specs {
				switch spec := spec.(type) {
				case *ast.TypeSpec:
					add(spec.Name.Name, spec.Type)
				case *ast.ValueSpec:
					if spec.Type != nil || spec.Values != nil {
						typ = spec.Type
					}
					for _, name := range spec.Names {
						add(name.Name, typ)
						if enum, ok := typ.(*ast.Ident); ok && enum.IsExported() && decl.Tok == token.CONST {
							add(enum.Name, name)
						}
					}
				}
			}
		}
	}
	return graph
}

// typeNames returns the names in a type expression, which may be nil. It skips unexported struct fields.
func typeNames(typ ast.Expr) (names []string) {
	if typ == nil {
		return nil
	}
	ast.Inspect(typ, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.Ident:
			names = append(names, n.Name)
		case *ast.SelectorExpr:
			names = append(names, types.ExprString(n))
		case *ast.Field:
			names = append(names, typeNames(n.Type)...)
		case *ast.StructType:
			for _, field := range n.Fields.List {
				if field.Names == nil || slices.ContainsFunc(field.Names, (*ast.Ident).IsExported) {
					names = append(names, typeNames(field.Type)...)
				}
			}
		default:
			return true
		}
		return false
	})
	return names
}

func declarations(files []*ast.File) (decls []ast.Decl) {
	for _, file := range files {
		decls = append(decls, file.Decls...)
	}
	return decls
}

// export is an exported top-level name, with its own comment or else that of its group.
type export struct {
	name string
	doc  *ast.CommentGroup
}

func exports(files []*ast.File) (all []export) {
	for _, decl := range declarations(files) {
		switch decl := decl.(type) {
		case *ast.FuncDecl:
			if decl.Recv == nil {
				all = append(all, export{decl.Name.Name, decl.Doc})
			}
		case *ast.GenDecl:
			for _, spec := range decl.Specs {
				switch spec := spec.(type) {
				case *ast.TypeSpec:
					all = append(all, export{spec.Name.Name, cmp.Or(spec.Doc, decl.Doc)})
				case *ast.ValueSpec:
					for _, name := range spec.Names {
						all = append(all, export{name.Name, cmp.Or(spec.Doc, spec.Comment, decl.Doc)})
					}
				}
			}
		}
	}
	return slices.DeleteFunc(all, func(e export) bool { return !token.IsExported(e.name) })
}

// generateAliases returns the source of aliases.go, with declarations in the order of the domain's files.
func generateAliases(t *testing.T, domain []*ast.File, needed map[string]bool) []byte {
	t.Helper()
	var body strings.Builder
	used := map[string]bool{} // package names in the wrappers' signatures
	for _, decl := range declarations(domain) {
		switch decl := decl.(type) {
		case *ast.FuncDecl:
			if decl.Recv == nil && needed[decl.Name.Name] {
				fmt.Fprintf(&body, "\n%s%s\n", comment(decl.Doc), wrapper(decl))
				for _, name := range typeNames(decl.Type) {
					if pkg, _, ok := strings.Cut(name, "."); ok {
						used[pkg] = true
					}
				}
			}
		case *ast.GenDecl:
			body.WriteString(aliases(decl, needed))
		}
	}
	var imports []string // format.Source sorts them and removes duplicates
	for _, file := range domain {
		for _, spec := range file.Imports {
			if used[path.Base(strings.Trim(spec.Path.Value, `"`))] {
				imports = append(imports, spec.Path.Value)
			}
		}
	}
	const layout = "// Code generated by `make generate`. DO NOT EDIT.\n\npackage starling\n\nimport (\n%s\n\n%q\n)\n%s"
	source, err := format.Source(fmt.Appendf(nil, layout, strings.Join(imports, "\n"), domainPath, body.String()))
	if err != nil {
		t.Fatal(err)
	}
	return source
}

// aliases re-exports the needed names of decl with their comments. Groups of constants and variables stay together.
func aliases(decl *ast.GenDecl, needed map[string]bool) string {
	var out strings.Builder
	var typ string // an explicit type makes go doc list a value under that type
	for _, spec := range decl.Specs {
		switch spec := spec.(type) {
		case *ast.TypeSpec:
			if name := spec.Name.Name; needed[name] {
				fmt.Fprintf(&out, "\n%s//\n// %s\ntype %s = starling.%[3]s\n", comment(cmp.Or(spec.Doc, decl.Doc)), definitionLink(name), name)
			}
		case *ast.ValueSpec:
			if ident, ok := spec.Type.(*ast.Ident); ok && ident.IsExported() {
				typ = ident.Name
			} else if spec.Type != nil || spec.Values != nil {
				typ = ""
			}
			for _, name := range spec.Names {
				if needed[name.Name] {
					fmt.Fprintf(&out, "%s%s %s = starling.%s %s\n", comment(spec.Doc), name, typ, name, strings.TrimSpace(comment(spec.Comment)))
				}
			}
		}
	}
	switch {
	case out.Len() == 0 || decl.Tok == token.TYPE:
		return out.String()
	case decl.Lparen.IsValid() || strings.Count(out.String(), "\n") > 1:
		return fmt.Sprintf("\n%s%s (\n%s)\n", comment(decl.Doc), decl.Tok, out.String())
	}
	return fmt.Sprintf("\n%s%s %s", comment(decl.Doc), decl.Tok, out.String())
}

// definitionLink points to a type's definition, because go doc shows no fields or methods for an alias.
func definitionLink(name string) string {
	return fmt.Sprintf("See [%s.%s] for its definition and methods.", domainPath, name)
}

func comment(group *ast.CommentGroup) string {
	var out strings.Builder
	for line := range strings.Lines(group.Text()) {
		out.WriteString("// " + line)
	}
	return out.String()
}

// wrapper returns a function with the signature of decl that calls it.
func wrapper(decl *ast.FuncDecl) string {
	var args []string
	for _, field := range decl.Type.Params.List {
		for _, name := range field.Names {
			args = append(args, name.Name)
		}
		if _, variadic := field.Type.(*ast.Ellipsis); variadic {
			args[len(args)-1] += "..."
		}
	}
	call := fmt.Sprintf("starling.%s(%s)", decl.Name, strings.Join(args, ", "))
	if decl.Type.Results != nil {
		call = "return " + call
	}
	return fmt.Sprintf("func %s%s { %s }", decl.Name, strings.TrimPrefix(types.ExprString(decl.Type), "func"), call)
}
