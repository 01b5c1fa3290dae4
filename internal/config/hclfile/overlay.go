package hclfile

import (
	"fmt"
	"maps"
	"slices"

	"github.com/hashicorp/hcl/v2"
	"github.com/zclconf/go-cty/cty"
)

// Overlay merges two bodies, with over taking precedence over base. Blocks of the same type and labels are merged
// recursively, and maps are merged key by key. A null in over removes a field or a key.
func Overlay(base, over hcl.Body) hcl.Body {
	if decoded, ok := base.(typedBody); ok { // merging needs the values as they are written
		base = decoded.Body
	}
	return overlay{base, over}
}

type overlay struct{ base, over hcl.Body }

func (o overlay) MissingItemRange() hcl.Range { return o.over.MissingItemRange() }

func (o overlay) JustAttributes() (hcl.Attributes, hcl.Diagnostics) {
	base, diags := o.base.JustAttributes()
	over, more := o.over.JustAttributes()
	return mergeAttributes(base, over), diags.Extend(more)
}

func (o overlay) Content(schema *hcl.BodySchema) (*hcl.BodyContent, hcl.Diagnostics) {
	base, diags := o.base.Content(optional(schema))
	over, more := o.over.Content(optional(schema))
	return mergeContent(schema, base, over, diags.Extend(more))
}

func (o overlay) PartialContent(schema *hcl.BodySchema) (*hcl.BodyContent, hcl.Body, hcl.Diagnostics) {
	base, restOfBase, diags := o.base.PartialContent(optional(schema))
	over, restOfOver, more := o.over.PartialContent(optional(schema))
	out, diags := mergeContent(schema, base, over, diags.Extend(more))
	return out, overlay{restOfBase, restOfOver}, diags
}

// optional returns a copy of schema without required attributes, because either of the two bodies may supply them.
func optional(schema *hcl.BodySchema) *hcl.BodySchema {
	out := &hcl.BodySchema{Blocks: schema.Blocks}
	for _, a := range schema.Attributes {
		out.Attributes = append(out.Attributes, hcl.AttributeSchema{Name: a.Name})
	}
	return out
}

func mergeContent(schema *hcl.BodySchema, base, over *hcl.BodyContent, diags hcl.Diagnostics) (*hcl.BodyContent, hcl.Diagnostics) {
	out := &hcl.BodyContent{Attributes: mergeAttributes(base.Attributes, over.Attributes), MissingItemRange: over.MissingItemRange}
	rest := slices.Clone(over.Blocks)
	header := func(b *hcl.Block) string { return fmt.Sprintf("%s%q", b.Type, b.Labels) }
	unmerged := map[string][]int{} // indexes in rest, by header
	for i, b := range rest {
		unmerged[header(b)] = append(unmerged[header(b)], i)
	}
	for _, b := range base.Blocks {
		if same := unmerged[header(b)]; len(same) > 0 {
			unmerged[header(b)] = same[1:]
			both := *rest[same[0]]
			both.Body = overlay{b.Body, both.Body}
			b, rest[same[0]] = &both, nil
		}
		out.Blocks = append(out.Blocks, b)
	}
	out.Blocks = append(out.Blocks, slices.DeleteFunc(rest, func(b *hcl.Block) bool { return b == nil })...)
	for _, a := range schema.Attributes {
		if a.Required && out.Attributes[a.Name] == nil {
			diags = diags.Append(&hcl.Diagnostic{
				Severity: hcl.DiagError, Subject: &out.MissingItemRange, Summary: "Missing argument", Detail: fmt.Sprintf("%s is required: give it a value.", a.Name),
			})
		}
	}
	return out, diags
}

func mergeAttributes(base, over hcl.Attributes) hcl.Attributes {
	out := hcl.Attributes{}
	maps.Copy(out, base)
	for name, a := range over {
		out[name] = a
		switch v, diags := a.Expr.Value(nil); {
		case diags.HasErrors(): // reported during decoding
		case v.IsNull():
			delete(out, name)
		case v.Type().IsObjectType():
			all := map[string]cty.Value{}
			if b := base[name]; b != nil {
				if under, diags := b.Expr.Value(nil); !diags.HasErrors() && under.Type().IsObjectType() && !under.IsNull() {
					maps.Copy(all, under.AsValueMap())
				}
			}
			maps.Copy(all, v.AsValueMap())
			maps.DeleteFunc(all, func(_ string, v cty.Value) bool { return v.IsNull() })
			both := *a
			both.Expr = hcl.StaticExpr(cty.ObjectVal(all), a.Expr.Range())
			out[name] = &both
		}
	}
	return out
}
