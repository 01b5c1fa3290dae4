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
	maxLoopCost = 16 << 20         // of all loops of a file
	maxNesting  = 2 * maxOperators // of nodes; each index in a[b][c] adds a level
)

// cost accumulates the cost of one node while its children are visited.
type cost struct {
	breadth
	computed bool // the node is, or is inside, a loop or an operation
	node     hclsyntax.Node
	total    float64
	largest  float64 // of its children
	elements float64 // upper bound on the number of elements in its value

	collection *cost // of a loop; nil until it has been visited
}

// loopMeter is a hclsyntax.Walker that finds the loop at which a file exceeds maxLoopCost.
type loopMeter struct {
	refused  *hcl.Diagnostic // the first node that exceeds another limit
	stack    []*cost
	loops    []*cost // the loops in stack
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
		if from := m.collectionOf(e.Traversal.RootName()); from != nil {
			c.total += from.largest
			c.values, c.widest = from.widest, max(0, from.widest-1)
		}
	case *hclsyntax.ForExpr:
		m.loops, c.computed = append(m.loops, c), true
	case *hclsyntax.BinaryOpExpr:
		c.computed = true
	}
	c.computed = c.computed || len(m.stack) > 0 && m.stack[len(m.stack)-1].computed
	if c.computed && hasLongExpansion(node) {
		m.refuse(node, "Number is too long", "It would have more than 10,000 digits. Put it in quotes.")
	}
	if len(m.stack) > maxNesting {
		m.refuse(node, "Expression is too long", "It chains more than 2,000 indexes and operators. Write the value out.")
	}
	m.stack = append(m.stack, c)
	return nil
}

func (m *loopMeter) refuse(node hclsyntax.Node, summary, detail string) {
	if m.refused == nil {
		m.refused = &hcl.Diagnostic{Severity: hcl.DiagError, Subject: node.Range().Ptr(), Summary: summary, Detail: detail}
	}
}

// collectionOf returns the collection of the innermost loop that defines name, or nil.
func (m *loopMeter) collectionOf(name string) *cost {
	for _, c := range slices.Backward(m.loops) {
		if loop, ok := c.node.(*hclsyntax.ForExpr); ok && c.collection != nil && (name == loop.KeyVar || name == loop.ValVar) {
			return c.collection
		}
	}
	return nil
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
		if m.loops = m.loops[:len(m.loops)-1]; len(m.loops) == 0 {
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
	m.addBreadth(c, parent)
	return nil
}

func checkLoops(body *hclsyntax.Body) error {
	var m loopMeter
	if diags := hclsyntax.Walk(body, &m); diags.HasErrors() {
		return diags
	}
	if m.tooLarge == nil && m.refused != nil {
		return hcl.Diagnostics{m.refused}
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
