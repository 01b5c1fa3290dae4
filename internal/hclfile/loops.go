package hclfile

import (
	"slices"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/zclconf/go-cty/cty"
)

// The cost of an expression is an upper bound of both its evaluations and the bytes of its value. Files have no functions
// and no variables but those of loops, so it can be computed without evaluating anything.
const (
	nodeCost    = 64
	maxLoopCost = 16 << 20 // of all loops of a file
)

// cost accumulates the cost of one node while its children are visited.
type cost struct {
	node     hclsyntax.Node
	total    float64
	largest  float64 // of its children
	elements float64 // upper bound on the number of elements in its value

	collection *cost // of a loop; nil until it has been visited
}

// loopMeter is a hclsyntax.Walker that finds the loop at which a file exceeds maxLoopCost.
type loopMeter struct {
	stack    []*cost
	spent    float64
	tooLarge *hclsyntax.ForExpr
}

func (m *loopMeter) Enter(node hclsyntax.Node) hcl.Diagnostics {
	c := &cost{node: node, total: nodeCost}
	switch e := node.(type) {
	case *hclsyntax.LiteralValueExpr:
		if e.Val.Type() == cty.String && e.Val.IsKnown() && !e.Val.IsNull() {
			c.total += float64(len(e.Val.AsString()))
		}
	case *hclsyntax.ScopeTraversalExpr:
		c.total += m.variableCost(e.Traversal.RootName())
	}
	m.stack = append(m.stack, c)
	return nil
}

// variableCost returns the cost of the largest element of the innermost loop that defines name.
func (m *loopMeter) variableCost(name string) float64 {
	for _, c := range slices.Backward(m.stack) {
		if loop, ok := c.node.(*hclsyntax.ForExpr); ok && c.collection != nil && (name == loop.KeyVar || name == loop.ValVar) {
			return c.collection.largest
		}
	}
	return 0
}

func (m *loopMeter) Exit(hclsyntax.Node) hcl.Diagnostics {
	c := m.stack[len(m.stack)-1]
	m.stack = m.stack[:len(m.stack)-1]
	switch e := c.node.(type) {
	case *hclsyntax.TupleConsExpr:
		c.elements = float64(len(e.Exprs))
	case *hclsyntax.ObjectConsExpr:
		c.elements = float64(len(e.Items))
	case *hclsyntax.ForExpr:
		c.elements = c.collection.elements
		c.total = c.collection.total + max(1, c.elements)*c.total
		if c.largest = c.total; m.tooLarge == nil && m.spent+c.total > maxLoopCost {
			m.tooLarge = e
		}
		if !slices.ContainsFunc(m.stack, func(outer *cost) bool { _, ok := outer.node.(*hclsyntax.ForExpr); return ok }) {
			m.spent += c.total
		}
	default:
		c.elements, c.largest = c.total/nodeCost, c.total
	}
	if len(m.stack) == 0 {
		return nil
	}
	parent := m.stack[len(m.stack)-1]
	if _, ok := parent.node.(*hclsyntax.ForExpr); ok && parent.collection == nil { // the collection is a loop's first child
		parent.collection = c
	} else {
		parent.total, parent.largest = parent.total+c.total, max(parent.largest, c.total)
	}
	return nil
}

func checkLoops(body *hclsyntax.Body) error {
	var m loopMeter
	if diags := hclsyntax.Walk(body, &m); diags.HasErrors() {
		return diags
	}
	if m.tooLarge == nil {
		return nil
	}
	return hcl.Diagnostics{{
		Severity: hcl.DiagError, Subject: m.tooLarge.SrcRange.Ptr(), Summary: "Loops are too large",
		Detail: "They would expand to more than 16 MiB or 250,000 values. Nest fewer loops, or write the values out.",
	}}
}

// Explain adds a hint to errors about ${NAME}, which people write to mean an environment variable.
func Explain(diags hcl.Diagnostics) hcl.Diagnostics {
	for _, d := range diags {
		if e, ok := d.Expression.(*hclsyntax.ScopeTraversalExpr); ok && d.Summary == "Variables not allowed" {
			name := e.Traversal.RootName()
			d.Detail = "Put text in double quotes. For an environment variable write $" + name + " or $${" + name + "}, because ${ starts an HCL expression."
		}
	}
	return diags
}
