package hclfile

import (
	"reflect"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/gohcl"
	"github.com/zclconf/go-cty/cty"
	"github.com/zclconf/go-cty/cty/convert"
	"github.com/zclconf/go-cty/cty/gocty"
)

// DecodeBody is gohcl.DecodeBody in linear time. To convert a tuple to a list, cty compares the types of all pairs of
// elements. So gohcl is given values that already have the types of their fields.
func DecodeBody(body hcl.Body, into any) hcl.Diagnostics {
	return gohcl.DecodeBody(typedBody{body, reflect.TypeOf(into)}, nil, into)
}

// typedBody is a body that is decoded into a struct, or into a pointer to or slice of structs.
type typedBody struct {
	hcl.Body
	target reflect.Type
}

func (b typedBody) Content(schema *hcl.BodySchema) (*hcl.BodyContent, hcl.Diagnostics) {
	content, diags := b.Body.Content(schema)
	return b.addTypes(content), diags
}

func (b typedBody) PartialContent(schema *hcl.BodySchema) (*hcl.BodyContent, hcl.Body, hcl.Diagnostics) {
	content, rest, diags := b.Body.PartialContent(schema)
	return b.addTypes(content), rest, diags
}

func (b typedBody) addTypes(content *hcl.BodyContent) *hcl.BodyContent {
	target := b.target
	for target.Kind() != reflect.Struct {
		target = target.Elem()
	}
	for field := range target.Fields() {
		name, _, _ := strings.Cut(field.Tag.Get("hcl"), ",")
		if a := content.Attributes[name]; a != nil {
			if want, err := gocty.ImpliedType(reflect.New(field.Type).Interface()); err == nil && want.IsCollectionType() {
				a.Expr = typedExpr{a.Expr, want}
			}
		}
		for _, block := range content.Blocks.OfType(name) {
			block.Body = typedBody{block.Body, field.Type}
		}
	}
	return content
}

type typedExpr struct {
	hcl.Expression
	want cty.Type
}

func (e typedExpr) Value(ctx *hcl.EvalContext) (cty.Value, hcl.Diagnostics) {
	v, diags := e.Expression.Value(ctx)
	return convertElements(v, e.want), diags
}

// convertElements converts v one element at a time. What cannot be converted keeps its type, for gohcl to report.
func convertElements(v cty.Value, want cty.Type) cty.Value {
	hasElements := v.IsKnown() && !v.IsNull() && v.CanIterateElements() && v.LengthInt() > 0
	complete := true
	element := func(e cty.Value) cty.Value {
		e = convertElements(e, want.ElementType())
		complete = complete && e.Type().Equals(want.ElementType())
		return e
	}
	switch {
	case hasElements && want.IsListType() && v.Type().IsTupleType():
		items := v.AsValueSlice()
		for i := range items {
			items[i] = element(items[i])
		}
		if complete {
			return cty.ListVal(items)
		}
	case hasElements && want.IsMapType() && v.Type().IsObjectType():
		items := v.AsValueMap()
		for key := range items {
			items[key] = element(items[key])
		}
		if complete {
			return cty.MapVal(items)
		}
	default:
		if converted, err := convert.Convert(v, want); err == nil {
			return converted
		}
	}
	return v
}
