// Package webfiles classifies the files of web sites: which may be public, their media types, and which a page loads.
// `starling serve` and the machines' proxies share it.
package webfiles

import (
	"path"
	"regexp"
	"slices"
	"strings"
)

// WellKnown is the only public name that begins with a dot (RFC 8615).
const WellKnown = ".well-known"

// PrivateExtensions returns the extensions that are hidden by default: databases, keys, the source code of servers, and backups.
func PrivateExtensions() []string {
	return []string{"db", "db3", "sqlite", "sqlite3", "sql", "env", "tfstate", "tfvars", "key", "pem", "p12", "pfx", "php", "py", "pyc", "rb", "bak", "old", "orig"}
}

// privateNames are SSH keys, and server-side files that often hold passwords.
var privateNames = []string{
	"id_rsa", "id_dsa", "id_ecdsa", "id_ed25519", "_headers", "_redirects", "netlify.toml", "wrangler.toml", "_worker.js", "_middleware.js", "_middleware.ts",
	"credentials.json", "secrets.json", "secrets.yml", "secrets.yaml", "docker-compose.yml", "docker-compose.yaml", "compose.yml", "compose.yaml",
}

// copySuffixRE matches what compressors and editors append to the name of a copy.
var copySuffixRE = regexp.MustCompile(`(?i)(?:\.(?:tar|gz|bz2|xz|zst|zip|save|swp|backup|tmp))+$`)

// IsPublic reports whether a relative path is free of dot files, app files, private names and hidden extensions. Any HCL file may be an app file.
func IsPublic(name string, hidden []string) bool {
	for _, form := range []string{name, copySuffixRE.ReplaceAllString(name, "")} {
		extension, _, _ := strings.Cut(strings.Trim(path.Ext(form), ".~"), "-") // SQLite appends -wal or -journal
		if extension != "" && slices.Contains(hidden, strings.ToLower(extension)) || slices.Contains(privateNames, path.Base(form)) {
			return false
		}
	}
	for element := range strings.SplitSeq(strings.ToLower(name), "/") {
		if strings.HasPrefix(element, ".") && element != WellKnown || strings.HasSuffix(element, ".hcl") || strings.Contains(element, "starling.hcl") {
			return false
		}
	}
	return true
}

// Extensions returns extensions as people type them, such as *.PDF, in the form that IsPublic takes.
func Extensions(typed []string) []string {
	plain := make([]string, len(typed))
	for i, extension := range typed {
		plain[i] = strings.ToLower(strings.TrimLeft(extension, "*."))
	}
	return plain
}
