package input

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
)

// maxExpandedBytes bounds a value of a .env file, because references can double it in every line.
const maxExpandedBytes = 1 << 20

const dollarPattern = `\$\$|\$\{[^}]*\}?|\$[A-Za-z_]\w*`

var (
	unquotedRE     = regexp.MustCompile(dollarPattern)
	doubleQuotedRE = regexp.MustCompile(`\\[nrt"$\\]|` + dollarPattern)
	referenceRE    = regexp.MustCompile(`^\$\{([A-Za-z_]\w*)(:-[^$\\]*)?\}$`)
	capitalsRE     = regexp.MustCompile(`^[A-Z][A-Z0-9_]{2,}$`)
	unescaper      = strings.NewReplacer(`\n`, "\n", `\r`, "\r", `\t`, "\t", `\"`, `"`, `\$`, `$`, `\\`, `\`)

	errAmbiguousDollar = errors.New("has a $ that programs read in different ways: write ${NAME} for a reference, or put the value in single quotes")
)

// expand resolves the references and escapes of a value. quote is the character that enclosed it, or 0. earlier has the variables of the lines above.
// It accepts only what Compose and python-dotenv read alike. Its errors contain no part of the value.
func expand(value string, quote byte, earlier map[string]string) (_ string, err error) {
	tokens := map[byte]*regexp.Regexp{0: unquotedRE, '"': doubleQuotedRE}[quote]
	if tokens == nil {
		return value, nil
	}
	size := len(value)
	value = tokens.ReplaceAllStringFunc(value, func(token string) (text string) {
		if err == nil {
			text, err = resolve(token, earlier)
		}
		if size += len(text) - len(token); size > maxExpandedBytes {
			text, err = "", fmt.Errorf("is longer than %d bytes", maxExpandedBytes)
		}
		return text
	})
	return value, err
}

func resolve(token string, earlier map[string]string) (string, error) {
	if token[0] == '\\' {
		return unescaper.Replace(token), nil
	}
	m := referenceRE.FindStringSubmatch(token)
	if m == nil {
		name := token[1:]
		if _, set := earlier[name]; set || name == "$" || name[0] == '{' || capitalsRE.MatchString(name) {
			return "", errAmbiguousDollar
		}
		return token, nil // part of a password, which Compose could not have read
	}
	value, set := earlier[m[1]]
	otherwise, hasDefault := strings.CutPrefix(m[2], ":-")
	switch {
	case !set && !hasDefault:
		return "", errors.New("refers to a variable that no line above it sets: set that first, or put the value in single quotes")
	case !set:
		return otherwise, nil
	case value == "" && otherwise != "":
		return "", errors.New("has a default for an empty variable, which only some programs use: write the value itself")
	}
	return value, nil
}
