package starling_test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// reasonReaders are the files and directories that may match the text of a reason, each with its justification.
var reasonReaders = map[string]string{
	"pkg/starling/causetext.go": "it recognizes the sentences of released versions",
	"raftfsm/rollbackhooks.go":  "the replay of old log entries must store the same reason",
	"worker/causes.go":          "it reads the messages of build tools, and only chooses advice",
	"bench/soak/app.go":         "it checks the reason that users see",
}

// Decisions read a starling.Cause, so that a reworded sentence changes none.
func TestNoMatchingOnReasons(t *testing.T) {
	used := map[string]bool{}
	err := filepath.WalkDir(".", func(path string, e fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case e.IsDir() && slices.Contains([]string{".git", "bin", "node_modules", "testdata"}, e.Name()):
			return fs.SkipDir
		case !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go"):
			return nil
		}
		for _, at := range reasonMatches(t, path, nil) {
			if dir := filepath.Dir(path); reasonReaders[path] != "" || reasonReaders[dir] != "" {
				used[path], used[dir] = true, true
			} else {
				t.Errorf("%s matches the text of a reason: set a starling.Cause where it arises, and read that", at)
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	for path := range reasonReaders {
		if !used[path] {
			t.Errorf("%s matches no reason: remove it from reasonReaders", path)
		}
	}
}

func TestMatchingOnReasonsIsFound(t *testing.T) {
	for statement, want := range map[string]int{
		`_ = strings.HasPrefix(d.Reason, "aborted by")`:                       1,
		`_ = strings.Contains(strings.ToLower(d.Samples[0].Reason), text)`:    1,
		`_ = someRE.MatchString(reason)`:                                      1,
		`_ = d.Reason == "cancelled"`:                                         1,
		`switch d.Reason { case "cancelled": }`:                               1,
		`text := d.Reason; _ = strings.Replace(text, "a", "b", 1)`:            1,
		`for _, p := range c.Problems { _ = strings.Contains(p, "unknown") }`: 1,
		`_, _, _ = strings.Cut(d.Reason, "\n")`:                               0,
		`_ = d.Reason == "" || g.Reason == starling.CensusAbsent`:             0,
		`_ = strings.Contains(d.Actor, "webhook")`:                            0,
	} {
		if got := reasonMatches(t, "example.go", "package p; func f() { "+statement+" }"); len(got) != want {
			t.Errorf("%s: found %d, want %d", statement, len(got), want)
		}
	}
}

var (
	reasonNameRE = regexp.MustCompile(`^(\w*[Rr]eason|cause|Remark|Problems|Answer|WaitsFor)$`)
	matcherRE    = regexp.MustCompile(`^(Contains|Has(Prefix|Suffix)|Cut|Trim(Prefix|Suffix)|(Last)?Index|Replace|Split|EqualFold|Count|Match|Find\w*String)`)
	letterRE     = regexp.MustCompile(`\pL`)
)

// reasonMatches lists where a file searches a reason for words, or compares it with them. It follows a reason by its name and
// through local variables, but not into other functions. A nil source reads the file.
func reasonMatches(t *testing.T, path string, source any) (found []token.Position) {
	t.Helper()
	set := token.NewFileSet()
	file, err := parser.ParseFile(set, path, source, parser.SkipObjectResolution)
	if err != nil {
		t.Fatal(err)
	}
	for _, decl := range file.Decls {
		locals := reasonLocals{}
		ast.Inspect(decl, func(n ast.Node) bool {
			if locals.follow(n); locals.matches(n) {
				found = append(found, set.Position(n.Pos()))
			}
			return true
		})
	}
	return found
}

// reasonLocals are the variables of one function that hold a reason, or a part of one.
type reasonLocals map[string]bool

func (l reasonLocals) follow(n ast.Node) {
	var to, from ast.Expr
	switch n := n.(type) {
	case *ast.AssignStmt:
		to, from = n.Lhs[0], n.Rhs[0]
	case *ast.RangeStmt:
		to, from = n.Value, n.X
	}
	if name, ok := to.(*ast.Ident); ok && l.isReason(from) {
		l[name.Name] = true
	}
}

func (l reasonLocals) isReason(e ast.Expr) bool {
	switch e := e.(type) {
	case *ast.Ident:
		return l[e.Name] || reasonNameRE.MatchString(e.Name)
	case *ast.SelectorExpr:
		return reasonNameRE.MatchString(e.Sel.Name)
	case *ast.IndexExpr:
		return l.isReason(e.X)
	case *ast.BinaryExpr:
		return e.Op == token.ADD && (l.isReason(e.X) || l.isReason(e.Y))
	case *ast.CallExpr:
		pkg, _ := calleeOf(e)
		return (pkg == "strings" || pkg == "starling") && len(e.Args) > 0 && l.isReason(e.Args[0])
	}
	return false
}

func (l reasonLocals) matches(n ast.Node) bool {
	switch n := n.(type) {
	case *ast.BinaryExpr:
		return (n.Op == token.EQL || n.Op == token.NEQ) && (l.isReason(n.X) && isWords(n.Y) || l.isReason(n.Y) && isWords(n.X))
	case *ast.SwitchStmt:
		return l.isReason(n.Tag) && slices.ContainsFunc(n.Body.List, func(s ast.Stmt) bool {
			return slices.ContainsFunc(s.(*ast.CaseClause).List, isWords)
		})
	case *ast.CallExpr:
		pkg, name := calleeOf(n)
		if !matcherRE.MatchString(name) || len(n.Args) == 0 || !l.isReason(n.Args[0]) {
			return false
		}
		if pkg == "strings" { // a literal without letters, such as a line break, is no sentence
			_, literal := n.Args[1].(*ast.BasicLit)
			return isWords(n.Args[1]) || !literal && !strings.HasSuffix(name, "Func")
		}
		return strings.Contains(name, "String") // the methods of regular expressions
	}
	return false
}

// calleeOf returns the two names of a call such as strings.Cut(…).
func calleeOf(call *ast.CallExpr) (qualifier, name string) {
	s, ok := call.Fun.(*ast.SelectorExpr)
	if !ok {
		return "", ""
	}
	if x, ok := s.X.(*ast.Ident); ok {
		qualifier = x.Name
	}
	return qualifier, s.Sel.Name
}

func isWords(e ast.Expr) bool {
	literal, ok := e.(*ast.BasicLit)
	if !ok {
		return false
	}
	text, err := strconv.Unquote(literal.Value)
	return err == nil && letterRE.MatchString(text)
}
