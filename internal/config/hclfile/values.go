package hclfile

import (
	"fmt"
	"maps"
	"regexp"
	"slices"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/zclconf/go-cty/cty"
	"github.com/zclconf/go-cty/cty/convert"

	"github.com/starlingdeploy/starling/internal/base/lazyregexp"
	"github.com/starlingdeploy/starling/internal/config/input"
)

const maxAmbiguities = 20 // reported per file

var (
	number      = regexp.MustCompile(`^-?[0-9][0-9.eE+-]*$`)
	plainNumber = lazyregexp.New(`^-?(0|[1-9][0-9]{0,30})(\.[0-9]{0,30}[1-9])?$`) // HCL preserves the spelling of these
	date        = regexp.MustCompile(`^[0-9]{4}-[0-9]{2}-[0-9]{2}$`)              // HCL evaluates a date as two subtractions
)

// KeepNumbers preserves the spelling of numbers such as 1.10 and 010 in each field for whose dotted path in returns
// true. They become strings, which HCL converts back where a number is needed. It returns errors for the remaining
// ambiguities: such numbers in other fields, and duplicate keys. f must come from Parse.
func (f *File) KeepNumbers(in func(field string) bool) []error {
	w := &walk{file: f, in: in}
	w.body("", f.Body.(*hclsyntax.Body))
	return w.ambiguities
}

type walk struct {
	file        *File
	in          func(field string) bool
	ambiguities []error
}

func (w *walk) report(err func(text []byte) error) {
	if len(w.ambiguities) < maxAmbiguities {
		w.ambiguities = append(w.ambiguities, fmt.Errorf("%s:%w", w.file.name, err(w.file.Bytes)))
	}
}

func (w *walk) body(path string, b *hclsyntax.Body) {
	for _, name := range slices.Sorted(maps.Keys(b.Attributes)) {
		w.value(path+name, &b.Attributes[name].Expr)
	}
	for _, inner := range b.Blocks {
		w.body(path+inner.Type+".", inner.Body)
	}
}

// value visits the subexpressions that appear unchanged in an expression's value. Operands of arithmetic remain numbers.
func (w *walk) value(field string, at *hclsyntax.Expression) {
	switch e := (*at).(type) {
	case *hclsyntax.LiteralValueExpr:
		if e.Val.Type() == cty.Number {
			w.number(field, at)
		}
	case *hclsyntax.UnaryOpExpr:
		w.number(field, at)
	case *hclsyntax.ParenthesesExpr:
		w.value(field, &e.Expression)
	case *hclsyntax.TemplateWrapExpr:
		w.value(field, &e.Wrapped)
	case *hclsyntax.ObjectConsKeyExpr:
		w.value(field, &e.Wrapped)
	case *hclsyntax.ConditionalExpr:
		w.value(field, &e.TrueResult)
		w.value(field, &e.FalseResult)
	case *hclsyntax.TemplateExpr:
		for i := range e.Parts {
			w.value(field, &e.Parts[i])
		}
	case *hclsyntax.TupleConsExpr:
		for i := range e.Exprs {
			w.value(field, &e.Exprs[i])
		}
	case *hclsyntax.ObjectConsExpr:
		w.object(field, e)
	case *hclsyntax.BinaryOpExpr:
		if date.Match(e.Range().SliceBytes(w.file.Bytes)) {
			w.number(field, at)
		}
	}
}

func (w *walk) number(field string, at *hclsyntax.Expression) {
	place := (*at).Range()
	switch written := place.SliceBytes(w.file.Bytes); {
	case !number.Match(written) || plainNumber().Match(written):
	case w.in(field), hasLongExpansion(*at):
		*at = &hclsyntax.LiteralValueExpr{Val: cty.StringVal(string(written)), SrcRange: place}
	default:
		w.report(func(text []byte) error {
			return input.At(text, place.Start.Byte, field+" is read as a number, so that 010 is 10 and 1.10 is 1.1", "put it in quotes")
		})
	}
}

func (w *walk) object(field string, e *hclsyntax.ObjectConsExpr) {
	seen := map[string]int{}
	for i := range e.Items {
		item := &e.Items[i]
		w.value(field, &item.KeyExpr)
		w.value(field, &item.ValueExpr)
		key, ok := textOf(item.KeyExpr)
		if !ok {
			continue // reported during decoding
		}
		offset := item.KeyExpr.Range().Start.Byte
		if first, twice := seen[key]; twice {
			w.report(func(text []byte) error { return input.Twice(text, key, first, offset) })
		} else {
			seen[key] = offset
		}
	}
}

func textOf(e hcl.Expression) (string, bool) {
	v, diags := e.Value(nil)
	if diags.HasErrors() {
		return "", false
	}
	v, err := convert.Convert(v, cty.String)
	if err != nil || v.IsNull() || !v.IsKnown() {
		return "", false
	}
	return v.AsString(), true
}
