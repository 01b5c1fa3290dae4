#!/usr/bin/env bash
# test.sh unit|default|slow|race [FLAG...]: runs one tier of tests, as docs/contributing/testing.md describes. Flags go to `go test`.
# test.sh race-build only compiles the last tier. test.sh simulators and race-clusters run what SIMULATORS=0 and CLUSTERS=0 omit.
set -euo pipefail
cd "$(dirname "$0")/.."
tier=$1
shift
flags=(-timeout 30m "$@")
export GORACE=atexit_sleep_ms=0

# Of these state machines, simulators and whole clusters, only the tests in $raced run under the race detector.
sampled=(./e2e ./server/httpapi/conformance ./raftfsm ./bench/sim ./bench/day)
raced='^Test(ReadersBesideTheLog|UnderRaft|FleetIsItsSeeds|WorkersBreakFirst|EveryOperationIsAsDescribed'
raced+='|WholeWay|Kills|OperatorAndEngineer|CellsSplitAndMergeInMidDeployment|RollOutIsSteered|Takeover|ReloadOnEveryRole)$'

# These have nothing concurrent to test, or only drive other processes.
sequential=(. ./pkg/starling ./swarm ./agent/appstate ./delta ./server/{control,rights} ./internal/{blame,appfile,scaffold,hclfile,input,units,logtext,operatorenv}
	./bench/{backups,plane,rollouts,imageapps,imagediff,switching,verdicts} ./packaging ./packaging/{behaviour,compat,released,skips,units})

# The slow tests of these do not depend on timing, so they use the processor time in which clusters wait.
simulators=(./bench/{day,rollouts,sim} ./server/control ./agent/appstate)

except() { grep -vxFf <(printf '%s\n' "$@"); }

# packages [EXCEPT...]: prints the directories with tests. The longest come first, so that they overlap with the rest.
packages() {
	{
		printf '%s\n' ./agent ./e2e ./build
		go list -f '{{if or .TestGoFiles .XTestGoFiles}}{{.ImportPath}}{{end}}' ./... | sed "s|^$(go list -m)|.|"
	} | awk '!seen[$0]++' | except "$@"
}

# slow_tests prints the directory and name of each test that calls testenv.Slow.
slow_tests() {
	find . -name '*_test.go' -not -path './bin/*' -not -path '*/node_modules/*' -print0 | xargs -0 awk '
		/^func / { name = $2; sub(/\(.*/, "", name) }
		/testenv\.Slow\(/ { dir = FILENAME; sub(/\/[^\/]*$/, "", dir); print dir, name }'
}

slow_names() { echo "^($(slow_tests | cut -d ' ' -f 2 | sort -u | paste -sd '|'))\$"; }

prepare() {
	local tmp=${TMPDIR:-/tmp} needed_gib=4
	if (($(df --output=avail --block-size=1G "$tmp" | tail -n 1) < needed_gib)); then
		echo "The tests need $needed_gib GiB in $tmp. Free some space, or set TMPDIR to another directory." >&2
		exit 1
	fi
	echo "building the programs under test"
	export STARLING_TEST_BINARY=$PWD/bin/test/starling STARLING_TEST_AGENT_HELPER=$PWD/bin/test/agent-helper
	go build -buildvcs=false -ldflags=-w -o "$STARLING_TEST_BINARY" ./cmd/starling
	go build -buildvcs=false -ldflags='-s -w' -o "$STARLING_TEST_AGENT_HELPER" ./agent/testdata/helper
}

failed=0
run() {
	packaging/gotest.sh "$1" "${flags[@]}" "${@:2}" || failed=1
}

race_clusters() { CGO_ENABLED=1 run testname -race -p 2 -parallel 3 -run "$raced" "${sampled[@]}"; }

case $tier in
unit)
	list=$(packages ./e2e)
	exec go test -short -vet=off -p 4 "${flags[@]}" $list
	;;
default)
	prepare
	list=$(packages)
	run standard-quiet -p 4 -parallel 4 $list
	;;
slow)
	slow=$(slow_tests)
	if grep -v ' Test' <<<"$slow"; then
		echo "testenv.Slow must be called in a top-level test" >&2
		exit 1
	fi
	prepare
	names=$(slow_names)
	run standard-quiet -p 4 -parallel 4 -run "$names" $(cut -d ' ' -f 1 <<<"$slow" | sort -u | except ./e2e "${simulators[@]}")
	{ [ "${SIMULATORS:-}" = 0 ] || nice -n 19 packaging/test.sh simulators "$@"; } &
	run testname -parallel 8 -run "$names" ./e2e
	wait $! || failed=1
	;;
simulators)
	GOGC=400 run standard-quiet -timeout 90m -p 2 -run "$(slow_names)" "${simulators[@]}"
	;;
race)
	prepare
	list=$(packages "${sequential[@]}" "${sampled[@]}")
	CGO_ENABLED=1 run standard-quiet -race -p 4 -parallel 4 $list
	[ "${CLUSTERS:-}" = 0 ] || race_clusters
	;;
race-clusters)
	prepare
	race_clusters
	;;
race-build)
	list=$(packages "${sequential[@]}")
	CGO_ENABLED=1 go list -race -test -export -f '{{""}}' $list
	;;
*)
	echo "unknown tier $tier: want unit, default, slow or race" >&2
	exit 2
	;;
esac
[ "$failed" -eq 0 ] || echo "FAIL: see the lists of failed tests above" >&2
exit $failed
