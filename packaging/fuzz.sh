#!/bin/sh
# fuzz.sh N [PACKAGE DIRECTORY]: runs every fuzz target of the module or of one package, N as -fuzztime takes it (5000x).
# A package is linked once for all of its targets. Two packages run at a time, because linking uses only one core.
set -eu
if [ $# -eq 1 ]; then
	tested=$(go list -f '{{if or .TestGoFiles .XTestGoFiles}}{{.ImportPath}} "{{.Dir}}"{{end}}' ./...)
	go test -c -vet=off -fuzz . -o /dev/null ./server # compiles most dependencies, which would otherwise be compiled twice
	echo "$tested" | xargs -P 2 -n 2 "$0" "$1"
	exit
fi
pkg=$2 dir=$3
targets=$(sed -n 's/^func \(Fuzz[[:alnum:]_]*\)(.*/\1/p' "$dir"/*_test.go)
[ -n "$targets" ] || exit 0
tmp=$(mktemp -d)
trap 'rm -rf "$tmp"' EXIT
cache=$(go env GOCACHE)/fuzz
go test -c -vet=off -ldflags='-s -w' -fuzz . -o "$tmp/fuzz.test" "$pkg"
cd "$dir"
for target in $targets; do
	if ! "$tmp/fuzz.test" -test.run '^$' -test.fuzz "^$target\$" -test.fuzztime "$1" -test.fuzzcachedir "$cache/$pkg" </dev/null >"$tmp/log" 2>&1; then
		cat "$tmp/log"
		echo "FAIL $pkg $target"
		exit 1
	fi
	echo "fuzzed $pkg $target"
done
