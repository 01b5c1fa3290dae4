#!/bin/sh
# fuzz.sh N: runs every fuzz target of the module, N as -fuzztime takes it (5000x).
set -eu
tested=$(go list -f '{{if or .TestGoFiles .XTestGoFiles}}{{.ImportPath}} {{.Dir}}{{end}}' ./...)
echo "$tested" | while read -r pkg dir; do
	for target in $(sed -n 's/^func \(Fuzz[[:alnum:]_]*\)(.*/\1/p' "$dir"/*_test.go); do
		echo "== $pkg $target"
		go test -run '^$' -fuzz "^$target\$" -fuzztime "$1" "$pkg"
	done
done
