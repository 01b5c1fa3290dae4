#!/usr/bin/env bash
# test.sh unit|default|slow [FLAG...]: runs one tier of tests, as docs/testing.md describes. Flags go to `go test`.
set -euo pipefail
cd "$(dirname "$0")/.."
tier=$1
shift
flags=(-vet=off -timeout 20m "$@")
export GORACE=atexit_sleep_ms=0

# These packages start no goroutines, so the race detector would only slow them down.
sequential='/(pkg/starling|raftfsm|swarm|delta|server/control|server/rights|bench/(sim|plane|day))$'

# These end-to-end tests run a second time, with every process under the race detector.
raced='^Test(WholeWay|Kills|OperatorAndEngineer|CellsSplitAndMergeInMidDeployment|RollOutIsSteered|Takeover|ReloadOnEveryRole)$'

# run FORMAT ARG...: go test, with output as it happens and a summary of skipped and failed tests.
failed=0
run() {
	bin/gotestsum --format "$1" -- "${flags[@]}" "${@:2}" || failed=1
}

if [ "$tier" = unit ]; then
	exec go test -short -p 4 "${flags[@]}" $(go list -f '{{if or .TestGoFiles .XTestGoFiles}}{{.ImportPath}}{{end}}' ./... | grep -v '/e2e$')
fi

go -C tools build -o ../bin/ gotest.tools/gotestsum
export STARLING_TEST_BINARY=$PWD/bin/test/starling
go build -buildvcs=false -o "$STARLING_TEST_BINARY" ./cmd/starling

case $tier in
default)
	packages=$(go list -f '{{if or .TestGoFiles .XTestGoFiles}}{{.ImportPath}}{{end}}' ./... | grep -v '/e2e$')
	run standard-quiet -p 2 $(grep -E "$sequential" <<<"$packages")
	run standard-quiet -p 3 -parallel 4 -race $(grep -Ev "$sequential" <<<"$packages")
	run testname -parallel 8 ./e2e
	;;
slow)
	# One line for each test that calls testenv.Slow: its directory and its name.
	slow=$(find . -name '*_test.go' -not -path './bin/*' -not -path '*/node_modules/*' -print0 | xargs -0 awk '
		/^func / { name = $2; sub(/\(.*/, "", name) }
		/testenv\.Slow\(/ { dir = FILENAME; sub(/\/[^\/]*$/, "", dir); print dir, name }')
	if grep -v ' Test' <<<"$slow"; then
		echo "testenv.Slow must be called in a top-level test" >&2
		exit 1
	fi
	names="^($(cut -d ' ' -f 2 <<<"$slow" | sort -u | paste -sd '|'))\$"
	export STARLING_TEST_SLOW=1
	run testname -p 2 -parallel 4 -run "$names" $(cut -d ' ' -f 1 <<<"$slow" | sort -u | grep -vx ./e2e)
	run testname -parallel 5 -run "$names" ./e2e
	run testname -parallel 3 -race -run "$raced" ./e2e
	;;
*)
	echo "unknown tier $tier: want unit, default or slow" >&2
	exit 2
	;;
esac
exit $failed
