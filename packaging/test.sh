#!/usr/bin/env bash
# test.sh unit|default|slow [FLAG...]: runs one tier of tests, as docs/contributing/testing.md describes. Flags go to `go test`.
set -euo pipefail
cd "$(dirname "$0")/.."
tier=$1
shift
flags=(-vet=off -timeout 20m "$@")
export GORACE=atexit_sleep_ms=0

# State machines, simulators and the API tour run without the race detector. Their concurrent tests are in $raced.
sequential='/(pkg/starling|raftfsm|swarm|delta|server/(control|rights|httpapi/conformance)|bench/(sim|plane|day|rollouts))$'

# The slow tier runs these tests again under the race detector, which in e2e covers every process of a cluster.
raced='^Test(ReadersBesideTheLog|UnderRaft|FleetIsItsSeeds|WorkersBreakFirst|EveryOperationIsAsDescribed'
raced+='|WholeWay|Kills|OperatorAndEngineer|CellsSplitAndMergeInMidDeployment|RollOutIsSteered|Takeover|ReloadOnEveryRole)$'

packages=$(go list -f '{{if or .TestGoFiles .XTestGoFiles}}{{.ImportPath}}{{end}}' ./... | grep -v '/e2e$')
if [ "$tier" = unit ]; then
	exec go test -short -p 4 "${flags[@]}" $packages
fi

# One line for each test that calls testenv.Slow: its directory and its name.
slow=$(find . -name '*_test.go' -not -path './bin/*' -not -path '*/node_modules/*' -print0 | xargs -0 awk '
	/^func / { name = $2; sub(/\(.*/, "", name) }
	/testenv\.Slow\(/ { dir = FILENAME; sub(/\/[^\/]*$/, "", dir); print dir, name }')
if grep -v ' Test' <<<"$slow"; then
	echo "testenv.Slow must be called in a top-level test" >&2
	exit 1
fi

echo "building the test runner and the programs under test"
export STARLING_TEST_BINARY=$PWD/bin/test/starling STARLING_TEST_AGENT_HELPER=$PWD/bin/test/agent-helper
go -C tools build -o ../bin/ gotest.tools/gotestsum
go build -buildvcs=false -o "$STARLING_TEST_BINARY" ./cmd/starling
go build -buildvcs=false -ldflags='-s -w' -o "$STARLING_TEST_AGENT_HELPER" ./agent/testdata/helper

# run FORMAT ARG...: go test, with results as they arrive and a summary of skipped and failed tests.
failed=0
run() {
	bin/gotestsum --format "$1" -- "${flags[@]}" "${@:2}" || failed=1
}

case $tier in
default)
	run standard-quiet -p 2 $(grep -E "$sequential" <<<"$packages")
	run standard-quiet -p 3 -parallel 4 -race $(grep -Ev "$sequential" <<<"$packages")
	run testname -parallel 8 ./e2e
	;;
slow)
	names="^($(cut -d ' ' -f 2 <<<"$slow" | sort -u | paste -sd '|'))\$"
	run testname -p 3 -parallel 4 -run "$names" $(cut -d ' ' -f 1 <<<"$slow" | sort -u | grep -vx ./e2e)
	run testname -parallel 6 -run "$names" ./e2e
	run testname -p 2 -parallel 3 -race -run "$raced" ./e2e ./server/httpapi/conformance ./raftfsm ./bench/sim ./bench/day
	;;
*)
	echo "unknown tier $tier: want unit, default or slow" >&2
	exit 2
	;;
esac
[ "$failed" -eq 0 ] || echo "FAIL: see the lists of failed tests above" >&2
exit $failed
