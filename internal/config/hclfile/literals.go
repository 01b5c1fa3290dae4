package hclfile

import (
	"fmt"
	"slices"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/zclconf/go-cty/cty"

	"github.com/starlingdeploy/starling/internal/config/input"
)

// HCL's parser takes quadratic time for the digits of a number, and for the pieces of a string: it splits a string at
// each line, $ and %, and copies all earlier pieces to append the next.
const (
	maxNumberBytes = 10_000
	maxCopiedBytes = 2 << 30 // for all strings of a file
	pieceBytes     = 16      // of a piece's entry in the parser's list
)

func checkLiterals(text []byte, tokens hclsyntax.Tokens) error {
	var depth, length, copied int64
	for _, t := range tokens {
		switch t.Type {
		case hclsyntax.TokenNumberLit:
			if len(t.Bytes) > maxNumberBytes {
				problem := fmt.Sprintf("has a number of more than %d digits", maxNumberBytes)
				return input.At(text, t.Range.Start.Byte, problem, "put it in quotes")
			}
		case hclsyntax.TokenOQuote, hclsyntax.TokenOHeredoc:
			depth++
		case hclsyntax.TokenCQuote, hclsyntax.TokenCHeredoc:
			if depth--; depth == 0 {
				length = 0
			}
		case hclsyntax.TokenQuotedLit, hclsyntax.TokenStringLit:
			length += int64(len(t.Bytes)) + pieceBytes
			if copied += length; copied > maxCopiedBytes {
				const problem = "has strings longer than about 7,000 lines of 70 characters, where each $ or % also starts a line"
				return input.At(text, t.Range.Start.Byte, problem, "move the text to a file of its own")
			}
		}
	}
	return nil
}

// lex returns the tokens of text. It appends the end of a comment, because the lexer would otherwise search the rest of
// the file again for each unclosed one.
func lex(text []byte) (hclsyntax.Tokens, error) {
	closed := slices.Concat(text, []byte("\n*/"))
	tokens, _ := hclsyntax.LexConfig(closed, "", hcl.InitialPos) // the parser reports the same errors
	for i, t := range tokens {
		if t.Range.Start.Byte >= len(text) {
			return tokens[:i], nil
		}
		if t.Type == hclsyntax.TokenComment && t.Range.End.Byte == len(closed) {
			return nil, input.At(text, t.Range.Start.Byte, "the comment is not closed", "end it with */")
		}
	}
	return tokens, nil
}

// hasLongExpansion reports whether a node is a number such as 1e999999, whose decimal form is longer than maxNumberBytes.
func hasLongExpansion(node hclsyntax.Node) bool {
	e, ok := node.(*hclsyntax.LiteralValueExpr)
	if !ok || e.Val.Type() != cty.Number {
		return false
	}
	bits := e.Val.AsBigFloat().MantExp(nil)
	return max(bits, -bits) > maxNumberBytes*10/3
}
