package appcheck

import (
	"fmt"
	"strings"
	"time"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/gohcl"

	"github.com/starlingdeploy/starling/internal/config/hclfile"
)

// zeroMeansUnset lists, by type of block, the fields in which zero selects a default, and the blocks to search.
var zeroMeansUnset = map[string]struct {
	fields, blocks string
	labelled       bool
}{
	"":            {blocks: "app"},
	"app":         {blocks: "build deploy environment", labelled: true},
	"environment": {blocks: "deploy", labelled: true},
	"build":       {fields: "timeout memory_mb disk_mb"},
	"deploy":      {fields: "deadline keep drain stop_timeout", blocks: "process health restart logs proxy container hooks strategy"},
	"process":     {fields: "count drain stop_timeout", blocks: "health restart proxy", labelled: true},
	"health":      {fields: "interval timeout healthy_after deadline"},
	"restart":     {fields: "interval delay max_delay"},
	"logs":        {fields: "max_mb files"},
	"proxy":       {fields: "max_request_mb"},
	"container":   {fields: "shm_mb"},
	"hooks":       {fields: "timeout", blocks: "region deployment"},
	"region":      {fields: "timeout"},
	"deployment":  {fields: "timeout"},
	"strategy":    {blocks: "approvers traffic metric"},
	"approvers":   {fields: "count"},
	"traffic":     {fields: "patience"},
	"metric":      {fields: "window failures patience", labelled: true},
}

// ZeroWarnings warns of each zero in a valid app file that is replaced by a default, such as count = 0.
func ZeroWarnings(name string, src []byte) []string {
	var file struct {
		Body hcl.Body `hcl:",remain"`
	}
	if _, err := hclfile.Decode(name, src, &file); err != nil {
		return []string{err.Error()}
	}
	return zerosIn("", file.Body)
}

func zerosIn(blockType string, body hcl.Body) (out []string) {
	var schema hcl.BodySchema
	for name := range strings.FieldsSeq(zeroMeansUnset[blockType].fields) {
		schema.Attributes = append(schema.Attributes, hcl.AttributeSchema{Name: name})
	}
	for name := range strings.FieldsSeq(zeroMeansUnset[blockType].blocks) {
		schema.Blocks = append(schema.Blocks, hcl.BlockHeaderSchema{Type: name, LabelNames: when(zeroMeansUnset[name].labelled, "name")})
	}
	content, _, diags := body.PartialContent(&schema)
	if diags.HasErrors() {
		return []string{diags.Error()}
	}
	for _, field := range schema.Attributes {
		if a := content.Attributes[field.Name]; a != nil && isZero(a.Expr) {
			out = append(out, fmt.Sprintf("%s:%d: zero has no effect in %s.%s, so the default applies: set a value above zero, or remove it",
				a.Range.Filename, a.Range.Start.Line, blockType, a.Name))
		}
	}
	for _, block := range content.Blocks {
		out = append(out, zerosIn(block.Type, block.Body)...)
	}
	return out
}

// isZero reports whether an expression is the number 0 or a duration such as "0s".
func isZero(e hcl.Expression) bool {
	var text string
	if gohcl.DecodeExpression(e, nil, &text).HasErrors() { // null
		return false
	}
	d, err := time.ParseDuration(text)
	return err == nil && d == 0
}
