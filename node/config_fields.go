package node

import (
	"errors"
	"fmt"
	"reflect"
	"strings"

	"github.com/hashicorp/hcl/v2/hclsyntax"

	"github.com/starlingdeploy/starling/pkg/starling"
)

// fields maps the names of a Config's fields, such as server.history.keep, to their values, in a form suitable only
// for comparison. Unset fields are omitted. Some values are secrets.
type fields map[string]string

func (c *Config) fields() fields {
	f := fields{}
	f.add("", reflect.ValueOf(c).Elem())
	return f
}

func (f fields) add(block string, v reflect.Value) {
	for field, value := range v.Fields() {
		name, kind, _ := strings.Cut(field.Tag.Get("hcl"), ",")
		switch {
		case name == "", value.IsZero():
		case kind == "block" && value.Kind() == reflect.Pointer:
			f.add(block+name+".", value.Elem())
		default:
			f[block+name] = fmt.Sprintf("%#v", reflect.Indirect(value))
		}
	}
}

// source records where the fields of a Config were defined.
type source struct {
	dir   string // of the first file
	files string
	lines map[string]string // file:line, by the name of a field or a block
	said  fields            // the values before flags are applied

	warnings []string
}

func (s *source) note(block string, body *hclsyntax.Body) {
	for name, a := range body.Attributes {
		s.lines[block+name] = fmt.Sprintf("%s:%d", a.NameRange.Filename, a.NameRange.Start.Line)
	}
	for _, b := range body.Blocks {
		name := block + strings.Join(append([]string{b.Type}, b.Labels...), ".")
		s.lines[name] = fmt.Sprintf("%s:%d", b.TypeRange.Filename, b.TypeRange.Start.Line)
		s.note(name+".", b.Body)
	}
}

// located prefixes a field error with the field's file and line, or with those of its block if the field is omitted.
func (c *Config) located(err error) error {
	bad, ok := errors.AsType[*starling.FieldError](err)
	if !ok || c.source == nil {
		return err
	}
	name, _, _ := strings.Cut(bad.Field, ",")
	if c.source.said[name] != c.fields()[name] {
		return err // a flag or a default has set it
	}
	for ; name != ""; name = name[:max(0, strings.LastIndexByte(name, '.'))] {
		if line, ok := c.source.lines[name]; ok {
			return fmt.Errorf("%s: %w", line, err)
		}
	}
	return fmt.Errorf("%s: %w", c.source.files, err)
}
