#!/bin/sh
# fuzz.sh N [DIRECTORY]: runs every fuzz target of the module or of one package, N as -fuzztime takes it (5000x).
# If FUZZ_SINCE names a commit, it takes only the packages whose source differs from that.
# A package is linked once for all of its targets. Two packages run at a time, because linking uses only one core.
set -eu
if [ $# -eq 1 ]; then
	dirs=$(grep -rl '^func Fuzz' --include='*_test.go' --exclude-dir=bin --exclude-dir=node_modules . | xargs dirname | sort -u)
	for dir in $dirs; do
		[ -n "${FUZZ_SINCE:-}" ] && git diff --quiet "$FUZZ_SINCE" -- ":(glob)$dir/*.go" ':!*_test.go' || echo "$dir"
	done | xargs -r -P 2 -n 1 "$0" "$1"
	exit
fi
dir=$2
pkg=$(go list "$dir")
targets=$(sed -n 's/^func \(Fuzz[[:alnum:]_]*\)(.*/\1/p' "$dir"/*_test.go)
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
