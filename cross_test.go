package starling_test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"strings"
	"testing"

	"golang.org/x/tools/go/packages"

	"github.com/starlingdeploy/starling/internal/testenv"
)

// `make cross` compiles and links the program for these systems, which takes many times as long.
func TestProgramTypeChecksForOtherSystems(t *testing.T) {
	testenv.Slow(t)
	root := testenv.Root(t) + "/"
	parse := func(fset *token.FileSet, name string, source []byte) (*ast.File, error) {
		file, err := parser.ParseFile(fset, name, source, parser.SkipObjectResolution)
		if err == nil && !strings.HasPrefix(name, root) { // of other modules, only the declarations are needed
			for _, declaration := range file.Decls {
				if function, ok := declaration.(*ast.FuncDecl); ok {
					function.Body = nil
				}
			}
		}
		return file, err
	}
	for goos, goarch := range map[string]string{"darwin": "arm64", "windows": "amd64", "linux": "arm64"} {
		env := append(os.Environ(), "CGO_ENABLED=0", "GOOS="+goos, "GOARCH="+goarch)
		program, err := packages.Load(&packages.Config{Mode: packages.LoadAllSyntax &^ packages.NeedTypesInfo, Env: env, ParseFile: parse}, "./cmd/starling")
		if err != nil {
			t.Fatal(err)
		}
		for pkg := range packages.Postorder(program) {
			for _, problem := range pkg.Errors {
				if strings.HasPrefix(pkg.PkgPath, module) || problem.Kind != packages.TypeError {
					t.Errorf("%s/%s: %v", goos, goarch, problem)
				}
			}
		}
	}
}
