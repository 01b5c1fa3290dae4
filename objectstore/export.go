package objectstore

import (
	"encoding/pem"
	"fmt"
	"strings"
)

// UsedCredentials returns a credentials file that has only the keys of text that sign requests. Empty text stays empty.
func UsedCredentials(text []byte) []byte {
	if len(text) == 0 {
		return nil
	}
	values, used := defaultProfile(string(text)), []byte("[default]\n")
	for _, name := range []string{"aws_access_key_id", "aws_secret_access_key", "aws_session_token"} {
		if value := values[strings.ToUpper(name)]; value != "" {
			used = fmt.Appendf(used, "%s = %s\n", name, quoteValue(value))
		}
	}
	return used
}

// quoteValue is the inverse of profileValue.
func quoteValue(value string) string {
	switch {
	case profileValue(value) == value:
		return value
	case strings.Contains(value, `"`):
		return "'" + value + "'"
	}
	return `"` + value + `"`
}

// UsedCertificates returns the certificates of a CA file, without private keys or other text.
func UsedCertificates(text []byte) (used []byte) {
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		if block.Type == "CERTIFICATE" && len(block.Headers) == 0 { // as in x509.CertPool
			used = append(used, pem.EncodeToMemory(block)...)
		}
	}
	return used
}
