package hclfile

import "github.com/hashicorp/hcl/v2/hclsyntax"

// maxComparisons bounds the work of a file's conditionals. To find the type of a result, HCL compares all pairs of
// values in the two branches.
const maxComparisons = 5000 * 5000

// breadth estimates the number of values in a node, and the comparisons that evaluating it takes.
type breadth struct {
	values      float64
	widest      float64 // values of its largest element
	comparisons float64
}

// addBreadth completes the breadth of c, whose children have been added, and adds it to that of its parent.
func (m *loopMeter) addBreadth(c, parent *cost) {
	switch c.node.(type) {
	case *hclsyntax.TemplateExpr, *hclsyntax.BinaryOpExpr:
		c.values = 1
	case *hclsyntax.ForExpr:
		c.widest = c.values
		c.values *= c.elements
		c.comparisons = c.collection.comparisons + max(1, c.elements)*c.comparisons
	case *hclsyntax.ConditionalExpr:
		if c.widest == 0 { // both branches are scalars
			c.values = 1
		}
		c.comparisons += c.values * c.values
	}
	c.values = max(1, c.values)
	if parent.collection == c {
		return
	}
	switch parent.node.(type) {
	case *hclsyntax.TupleConsExpr, *hclsyntax.ObjectConsExpr:
		parent.widest = max(parent.widest, c.values)
	default:
		parent.widest = max(parent.widest, c.widest)
	}
	parent.values += c.values
	if parent.comparisons += c.comparisons; parent.comparisons > maxComparisons {
		m.refuse(c.node, "Conditionals are too large", "They choose between more than 5,000 values. Write long lists without a condition.")
	}
}
