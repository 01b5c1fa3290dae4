#!/bin/sh
# fuzz.sh N: runs every fuzz target of the module, N as -fuzztime takes it (5000x). A package is linked once for all of its targets.
set -eu
tmp=$(mktemp -d)
trap 'rm -rf "$tmp"' EXIT
cache=$(go env GOCACHE)/fuzz
tested=$(go list -f '{{if or .TestGoFiles .XTestGoFiles}}{{.ImportPath}} {{.Dir}}{{end}}' ./...)
echo "$tested" | while read -r pkg dir; do
	targets=$(sed -n 's/^func \(Fuzz[[:alnum:]_]*\)(.*/\1/p' "$dir"/*_test.go)
	[ -n "$targets" ] || continue
	go test -c -vet=off -ldflags='-s -w' -fuzz . -o "$tmp/fuzz.test" "$pkg"
	for target in $targets; do
		echo "== $pkg $target"
		(cd "$dir" && "$tmp/fuzz.test" -test.run '^$' -test.fuzz "^$target\$" -test.fuzztime "$1" -test.fuzzcachedir "$cache/$pkg" </dev/null)
	done
done
