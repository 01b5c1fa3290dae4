package compat

import (
	"go/ast"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"os"
	"path"
	"reflect"
	"strings"
	"testing"

	"github.com/starlingdeploy/starling/packaging/released"
)

func (f facts) addGoAPI(t *testing.T, source string) {
	t.Helper()
	load := importer.ForCompiler(token.NewFileSet(), "gc", func(pkg string) (io.ReadCloser, error) {
		return os.Open(strings.TrimSpace(released.Run(t, source, "go", "list", "-export", "-f", "{{.Export}}", pkg)))
	})
	for _, name := range []string{"", "artifact", "client", "delta", "pki", "swarm", "webhook"} {
		pkg, err := load.Import(path.Join("github.com/starlingdeploy/starling", name))
		if err != nil {
			t.Fatal(err)
		}
		f.addPackage(pkg)
	}
}

func (f facts) addPackage(pkg *types.Package) {
	for _, name := range pkg.Scope().Names() {
		if !token.IsExported(name) {
			continue
		}
		full := pkg.Name() + "." + name
		switch obj := pkg.Scope().Lookup(name).(type) {
		case *types.TypeName:
			f.addType(full, obj.Type())
		case *types.Const:
			f.addf("go %s %s = %s", full, typeText(obj.Type()), obj.Val().ExactString())
		default:
			f.addf("go %s %s", full, typeText(obj.Type()))
		}
	}
}

func (f facts) addType(name string, typ types.Type) {
	if types.Comparable(typ) {
		f.addf("go %s comparable", name)
	}
	switch u := typ.Underlying().(type) {
	case *types.Struct:
		f.addf("go %s struct", name)
		for i := range u.NumFields() {
			if field := u.Field(i); field.Exported() {
				key, _, _ := strings.Cut(reflect.StructTag(u.Tag(i)).Get("json"), ",")
				f.addf("go %s.%s %s", name, field.Name(), strings.TrimSpace(typeText(field.Type())+" "+key))
			}
		}
	case *types.Interface:
		f.addf("go %s interface of %d methods", name, u.NumMethods()) // one more breaks its implementations
	default:
		f.addf("go %s %s", name, typeText(u))
	}
	for receiver, typ := range map[string]types.Type{name: typ, "(*" + name + ")": types.NewPointer(typ)} {
		for m := range types.NewMethodSet(typ).Methods() {
			if m.Obj().Exported() {
				f.addf("go %s.%s %s", receiver, m.Obj().Name(), typeText(m.Type()))
			}
		}
	}
}

func typeText(typ types.Type) string {
	return types.TypeString(withoutParameterNames(typ), (*types.Package).Name)
}

func withoutParameterNames(typ types.Type) types.Type {
	sig, ok := typ.(*types.Signature)
	if !ok {
		return typ
	}
	strip := func(tuple *types.Tuple) *types.Tuple {
		var vars []*types.Var
		for v := range tuple.Variables() {
			vars = append(vars, types.NewParam(token.NoPos, nil, "", withoutParameterNames(v.Type())))
		}
		return types.NewTuple(vars...)
	}
	return types.NewSignatureType(nil, nil, nil, strip(sig.Params()), strip(sig.Results()), sig.Variadic())
}

func TestGoFacts(t *testing.T) {
	checkEdits(t, "package p; const C = 1; type S struct{ A int }; func (S) M(x bool) {}; type I interface{ N() }", func(f facts, text string) {
		set := token.NewFileSet()
		file, err := parser.ParseFile(set, "p.go", text, 0)
		if err != nil {
			t.Fatal(err)
		}
		pkg, err := new(types.Config).Check("p", set, []*ast.File{file}, nil)
		if err != nil {
			t.Fatal(err)
		}
		f.addPackage(pkg)
	}, []edit{
		{"A int", "A, B int", false}, {"x bool", "y bool", false},
		{"A int", "A int; b []int", true}, {"A int", "A uint", true}, {"x bool", "x, y bool", true},
		{"(S)", "(*S)", true}, {"N()", "N(); O()", true}, {"= 1", "= 2", true},
	})
}
