package input

import (
	"bytes"
	"encoding/json"
	"fmt"
)

// JSON is Decode for JSON text. It also rejects input that encoding/json would silently accept: invalid UTF-8,
// duplicate keys, and nesting beyond MaxDepth. It does not check the syntax. The error is an *Error.
func JSON(b []byte) ([]byte, error) {
	text, err := Decode(b)
	if err != nil {
		return nil, err
	}
	if err := CheckUTF8(text, 0, len(text)); err != nil {
		return nil, err
	}
	var open []map[string]int // for each open level, the offsets of its keys
	for i := 0; i < len(text); i++ {
		switch text[i] {
		case '{', '[':
			if len(open) == MaxDepth {
				return nil, TooDeep(text, i)
			}
			open = append(open, map[string]int{})
		case '}', ']':
			open = open[:max(0, len(open)-1)]
		case '"':
			start := i
			for i++; i < len(text) && text[i] != '"'; i++ {
				if text[i] == '\\' {
					i++
				}
			}
			var key string
			if i >= len(text) || len(open) == 0 || !colonFollows(text[i+1:]) || json.Unmarshal(text[start:i+1], &key) != nil {
				continue
			}
			keys := open[len(open)-1]
			if first, ok := keys[key]; ok {
				return nil, Twice(text, key, first, start)
			}
			keys[key] = start
		}
	}
	return text, nil
}

func colonFollows(rest []byte) bool {
	return bytes.HasPrefix(bytes.TrimLeft(rest, " \t\r\n"), []byte(":"))
}

// Twice returns the *Error for a duplicate key at the offsets first and second.
func Twice(text []byte, key string, first, second int) error {
	return At(text, second, fmt.Sprintf("key %.80q is given twice, first on line %d", key, lineOf(text[:first])), "remove one")
}
