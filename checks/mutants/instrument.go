package main

import (
	"cmp"
	"fmt"
	"go/ast"
	"go/constant"
	"go/token"
	"go/types"
	"slices"
	"strings"

	"golang.org/x/tools/go/types/typeutil"
)

const (
	module      = "github.com/starlingdeploy/starling"
	probeImport = `; import _probe "` + module + `/checks/mutants/probe"`
)

// operators holds the probe and the mutated form of each operator, method and built-in function that has one.
var operators = map[string]struct{ probe, mutated string }{
	"<": {"Less", "<="}, "<=": {"LessOrEqual", "<"}, ">": {"Greater", ">="}, ">=": {"GreaterOrEqual", ">"},
	"+": {"Add", "-"}, "-": {"Subtract", "+"},
	"(time.Time).Before": {"Before", "before or equal"}, "(time.Time).After": {"After", "after or equal"},
	"min": {"Min", "first argument"}, "max": {"Max", "first argument"},
}

// edit replaces the source between two positions. Of edits at one position, the lowest order comes first.
type edit struct {
	from, to token.Pos
	text     string
	order    int
}

// instrumenter inserts the mutants of one file.
type instrumenter struct {
	info    *types.Info
	file    *token.File
	source  []byte
	changed func(line int) bool
	add     func(line int, function, change string) (id int)

	function string
	foreign  map[types.Object]bool // variables that were last assigned the result of another module's function
	edits    []edit
}

// instrument returns the source with a probe for each mutant on a changed line. Line numbers stay.
func (in *instrumenter) instrument(file *ast.File) []byte {
	in.foreign = map[types.Object]bool{}
	in.edits = []edit{{file.Name.End(), file.Name.End(), probeImport, 0}}
	ast.PreorderStack(file, nil, in.visit)
	slices.SortFunc(in.edits, func(a, b edit) int { return cmp.Or(cmp.Compare(a.from, b.from), cmp.Compare(a.order, b.order)) })
	var out []byte
	done := 0
	for _, e := range in.edits {
		out = append(append(out, in.source[done:in.file.Offset(e.from)]...), e.text...)
		done = in.file.Offset(e.to)
	}
	return append(append(out, in.source[done:]...), "\nvar _ = _probe.On\n"...)
}

func (in *instrumenter) visit(node ast.Node, stack []ast.Node) bool {
	switch n := node.(type) {
	case *ast.FuncDecl:
		in.function = n.Name.Name
	case *ast.GenDecl:
		if len(stack) == 1 {
			in.function = "var"
		}
		return n.Tok == token.VAR
	case ast.Stmt:
		in.statement(n, stack[len(stack)-1])
	case ast.Expr:
		if in.checksForeignError(n) {
			return false
		}
		if in.changed(in.file.Line(n.Pos())) && in.info.Types[n].IsValue() {
			in.value(n, stack[len(stack)-1])
			in.operator(n)
		}
		return in.info.Types[n].Value == nil // a constant expression must stay constant
	}
	return true
}

// statement removes assignments and calls.
func (in *instrumenter) statement(s ast.Stmt, parent ast.Node) {
	switch s := s.(type) {
	case *ast.AssignStmt:
		if last, ok := s.Lhs[len(s.Lhs)-1].(*ast.Ident); ok {
			_, pkg := in.callee(s.Rhs[0])
			in.foreign[in.info.ObjectOf(last)] = pkg != "" && pkg != "errors" && pkg != "fmt" && !strings.HasPrefix(pkg, module)
		}
		if s.Tok == token.DEFINE {
			return
		}
	case *ast.ExprStmt:
		if name, pkg := in.callee(s.X); name == "panic" || pkg == "sync" || pkg == "log/slog" {
			return
		}
	case *ast.IncDecStmt:
	default:
		return
	}
	switch parent.(type) {
	case *ast.BlockStmt, *ast.CaseClause:
		if in.changed(in.file.Line(s.Pos())) {
			in.wrap(s, fmt.Sprintf("if !_probe.On(%d) { ", in.mutant(s, "removed")), " }")
		}
	}
}

// checksForeignError reports whether e compares the error of another module with nil, which is no rule of ours.
func (in *instrumenter) checksForeignError(e ast.Expr) bool {
	comparison, ok := e.(*ast.BinaryExpr)
	if !ok || comparison.Op != token.NEQ || !in.info.Types[comparison.Y].IsNil() {
		return false
	}
	name, ok := comparison.X.(*ast.Ident)
	return ok && in.foreign[in.info.ObjectOf(name)] && in.info.TypeOf(name).String() == "error"
}

// value removes an operand of && or ||, fixes any other boolean, and empties a command-line flag.
func (in *instrumenter) value(e ast.Expr, parent ast.Node) {
	basic, _ := in.info.TypeOf(e).(*types.Basic)
	fixed := in.info.Types[e].Value
	var mutated []string
	switch {
	case basic == nil:
	case basic.Info()&types.IsString != 0:
		if fixed != nil && strings.HasPrefix(constant.StringVal(fixed), "--") && isRead(e, parent) {
			mutated = []string{`""`}
		}
	case basic.Info()&types.IsBoolean == 0:
	case logicalOperator(parent) != 0:
		if logicalOperator(e) != logicalOperator(parent) {
			mutated = []string{fmt.Sprint(logicalOperator(parent) == token.LAND)}
		}
	case !isRead(e, parent):
	case fixed != nil:
		mutated = []string{fmt.Sprint(!constant.BoolVal(fixed))}
	case logicalOperator(e) != 0: // the other value is like removing an operand
		mutated = []string{fmt.Sprint(logicalOperator(e) == token.LOR)}
	default:
		mutated = []string{"true", "false"}
	}
	for _, to := range mutated {
		in.wrap(e, fmt.Sprintf("_probe.Value(%d, ", in.mutant(e, to)), ", "+to+")")
	}
}

func logicalOperator(n ast.Node) token.Token {
	if b, ok := n.(*ast.BinaryExpr); ok && (b.Op == token.LAND || b.Op == token.LOR) {
		return b.Op
	}
	return 0
}

// isRead reports whether parent uses e only as one value, so that a call can replace it.
func isRead(e ast.Expr, parent ast.Node) bool {
	switch p := parent.(type) {
	case *ast.AssignStmt:
		return len(p.Lhs) == len(p.Rhs) && slices.Contains(p.Rhs, e)
	case *ast.KeyValueExpr:
		return p.Value == e
	case *ast.IfStmt, *ast.CaseClause, *ast.ReturnStmt, *ast.CallExpr, *ast.CompositeLit, *ast.ValueSpec:
		return true
	}
	return false
}

// operator moves the boundary of a comparison, swaps + and -, and ignores an argument of min or max.
func (in *instrumenter) operator(e ast.Expr) {
	if in.info.Types[e].Value != nil {
		return
	}
	switch e := e.(type) {
	case *ast.BinaryExpr:
		basic, _ := in.info.TypeOf(e).Underlying().(*types.Basic)
		if op, ok := operators[e.Op.String()]; ok && basic != nil && basic.Info()&types.IsString == 0 {
			in.wrap(e, fmt.Sprintf("_probe.%s(%d, ", op.probe, in.mutant(e, op.mutated)), ")")
			in.replace(e.OpPos, e.OpPos+token.Pos(len(e.Op.String())), ",")
		}
	case *ast.CallExpr:
		name, _ := in.callee(e)
		op, ok := operators[name]
		method, isMethod := e.Fun.(*ast.SelectorExpr)
		switch {
		case ok && isMethod && in.info.TypeOf(method.X).String() == "time.Time":
			in.wrap(e, fmt.Sprintf("_probe.%s(%d, ", op.probe, in.mutant(e, op.mutated)), "")
			in.replace(method.X.End(), e.Lparen+1, ",")
		case ok && !isMethod && len(e.Args) == 2:
			in.replace(e.Pos(), e.Lparen+1, fmt.Sprintf("_probe.%s(%d, ", op.probe, in.mutant(e, op.mutated)))
			in.mutant(e, "second argument")
		}
	}
}

// callee returns the full name and the package of the function that e calls, if it is a call.
func (in *instrumenter) callee(e ast.Expr) (name, pkg string) {
	if call, ok := e.(*ast.CallExpr); ok {
		switch f := typeutil.Callee(in.info, call).(type) {
		case *types.Builtin:
			return f.Name(), ""
		case *types.Func:
			if f.Pkg() != nil {
				return f.FullName(), f.Pkg().Path()
			}
		}
	}
	return "", ""
}

func (in *instrumenter) mutant(n ast.Node, to string) int {
	text := strings.Join(strings.Fields(string(in.source[in.file.Offset(n.Pos()):in.file.Offset(n.End())])), " ")
	return in.add(in.file.Line(n.Pos()), in.function, fmt.Sprintf("%.100s -> %s", text, to))
}

// wrap surrounds a node. Outer nodes are visited first, so they open first and close last.
func (in *instrumenter) wrap(n ast.Node, before, after string) {
	order := len(in.edits)
	in.edits = append(in.edits, edit{n.Pos(), n.Pos(), before, order}, edit{n.End(), n.End(), after, -order})
}

func (in *instrumenter) replace(from, to token.Pos, text string) {
	in.edits = append(in.edits, edit{from, to, text, len(in.edits)})
}
