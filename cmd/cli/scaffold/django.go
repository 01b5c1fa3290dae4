package scaffold

import (
	"io/fs"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/starlingdeploy/starling/internal/base/lazyregexp"
)

// maxPathSteps bounds the evaluation of a path in Python, whose variables may refer to each other.
const maxPathSteps = 24

// pythonString matches a literal path.
const pythonString = `["']([\w./-]+)["']`

// Forms of a path in Python.
var (
	pythonNameRE    = lazyregexp.New(`^\w+$`)
	pythonLiteralRE = lazyregexp.New(`^` + pythonString + `$`)
	pythonChildRE   = lazyregexp.New(`^(.+?) *(?:[/,] *` + pythonString + `|\.joinpath\(` + pythonString + `\))$`)
	pythonParentRE  = lazyregexp.New(`^(?:(.+)\.parent|(.+)\.parents\[(\d)\]|(?:os\.path\.)?dirname\((.+)\))$`)
	pythonSameRE    = lazyregexp.New(`^(?:(.+)\.(?:resolve|absolute)\((?:strict=True)?\)|(?:str|(?:pathlib\.)?Path|os\.path\.(?:join|abspath|realpath|normpath))\((.+)\))$`)
)

// djangoStatic returns STATIC_URL if it is a path, and STATIC_ROOT if it is a folder of the app without Python code.
// collects reports whether the settings have a STATIC_ROOT.
func (r repo) djangoStatic() (url, root string, collects bool) {
	code := r.sources(".py")
	main, _ := r.find(code, `(?m)^STATIC_ROOT`)
	if main == "" {
		return "", "", false
	}
	settings := slices.DeleteFunc(slices.Clone(code), func(name string) bool { return path.Dir(name) != path.Dir(main) })
	var urls, roots []string
	for _, file := range settings {
		for _, value := range r.assignments(file, "STATIC_URL") {
			urls = append(urls, localPath(pythonLiteral(value)))
		}
		for _, value := range r.assignments(file, "STATIC_ROOT") {
			roots = append(roots, r.pythonPath(settings, file, value, maxPathSteps))
		}
	}
	root = agreed(roots)
	if root == "." || !fs.ValidPath(root) || slices.ContainsFunc(code, func(name string) bool { return within(name, root) }) {
		root = ""
	}
	return agreed(urls), root, true
}

// agreed returns the value that all assignments give, because which of them applies is unknown.
func agreed(values []string) string {
	if values = slices.Compact(values); len(values) == 1 {
		return values[0]
	}
	return ""
}

// assignments returns the expressions that a Python file assigns to a variable.
func (r repo) assignments(file, variable string) (values []string) {
	re := regexp.MustCompile(`(?m)^[ \t]*` + variable + ` *=([^#\n]*)`)
	for _, m := range re.FindAllStringSubmatch(r.read(file), -1) {
		values = append(values, strings.TrimSpace(m[1]))
	}
	return values
}

func pythonLiteral(expression string) string {
	if m := pythonLiteralRE().FindStringSubmatch(expression); m != nil {
		return m[1]
	}
	return ""
}

// pythonPath evaluates an expression in file, whose variables may come from the other settings. Empty: not understood.
func (r repo) pythonPath(settings []string, file, expression string, steps int) string {
	from := func(inner, relative string) string {
		if dir := r.pythonPath(settings, file, inner, steps-1); dir != "" && !path.IsAbs(relative) {
			return path.Join(dir, relative)
		}
		return ""
	}
	switch {
	case steps == 0:
		return ""
	case expression == "__file__":
		return file
	case pythonLiteral(expression) != "":
		return path.Clean(pythonLiteral(expression))
	}
	if m := pythonChildRE().FindStringSubmatch(expression); m != nil {
		return from(m[1], m[2]+m[3])
	} else if m := pythonParentRE().FindStringSubmatch(expression); m != nil {
		further, _ := strconv.Atoi(m[3]) // only parents has an index
		return from(m[1]+m[2]+m[4], strings.Repeat("../", further+1))
	} else if m := pythonSameRE().FindStringSubmatch(expression); m != nil {
		return from(m[1]+m[2], ".")
	} else if !pythonNameRE().MatchString(expression) {
		return ""
	}
	for _, other := range slices.Concat([]string{file}, settings) {
		if values := r.assignments(other, expression); len(values) > 0 {
			return r.pythonPath(settings, other, agreed(values), steps-1)
		}
	}
	return ""
}
