package hclfile

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	hcljson "github.com/hashicorp/hcl/v2/json"
)

// Place returns FILE:LINE of a field, or of its nearest enclosing element if the file omits the field. The path selects
// a block by label or index: app[0].deploy.process.web.run.
func (f *File) Place(field string) string {
	path := strings.FieldsFunc(strings.ReplaceAll(field, "[", ".["), func(r rune) bool { return r == '.' })
	line := 0
	if body, ok := f.Body.(*hclsyntax.Body); ok {
		line = lineInBody(body, path)
	} else if all, diags := hcljson.ParseExpression(f.Bytes, f.name); !diags.HasErrors() {
		line = lineInValue(all, path)
	}
	if line == 0 {
		return f.name
	}
	return fmt.Sprintf("%s:%d", f.name, line)
}

func index(i int) string { return "[" + strconv.Itoa(i) + "]" }

func lineInBody(b *hclsyntax.Body, path []string) int {
	if len(path) == 0 {
		return 0
	}
	name, rest := path[0], path[1:]
	if a := b.Attributes[name]; a != nil {
		return cmp.Or(lineInValue(a.Expr, rest), a.SrcRange.Start.Line)
	}
	n := 0
	for _, block := range b.Blocks {
		switch {
		case block.Type != name:
			continue
		case len(rest) > 0 && (rest[0] == index(n) || slices.Contains(block.Labels, rest[0])):
			return cmp.Or(lineInBody(block.Body, rest[1:]), block.TypeRange.Start.Line)
		case len(rest) == 0 || len(block.Labels) == 0 && rest[0][0] != '[':
			return cmp.Or(lineInBody(block.Body, rest), block.TypeRange.Start.Line)
		}
		n++
	}
	return 0
}

func lineInValue(e hcl.Expression, path []string) int {
	if len(path) == 0 {
		return 0
	}
	pairs, _ := hcl.ExprMap(e) // none if it is no object
	for i, p := range pairs {
		if key, _ := textOf(p.Key); key == path[0] || index(i) == path[0] {
			return cmp.Or(lineInValue(p.Value, path[1:]), p.Key.Range().Start.Line)
		}
	}
	items, _ := hcl.ExprList(e)
	for i, item := range items {
		if index(i) == path[0] {
			return cmp.Or(lineInValue(item, path[1:]), item.Range().Start.Line)
		}
	}
	return 0
}
