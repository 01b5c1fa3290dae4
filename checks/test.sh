#!/usr/bin/env bash
# test.sh PART [FLAG...]: runs a tier of tests or a part of one, as docs/contributing/testing.md describes. Flags go to `go test`.
set -euo pipefail
cd "$(dirname "$0")/.."
part=$1
shift
flags=(-timeout 30m "$@")
export GORACE=atexit_sleep_ms=0

# Of these state machines, simulators and whole clusters, only the tests in $raced run under the race detector.
sampled=(./e2e ./server/httpapi/conformance ./raftfsm ./bench/sim/swarmsim ./bench/sim/daysim)
raced='^Test(ReadersBesideTheLog|UnderRaft|FleetIsItsSeeds|WorkersBreakFirst|EveryOperationIsAsDescribed'
raced+='|WholeWay|Kills|OperatorAndEngineer|CellsSplitAndMergeInMidDeployment|RollOutIsSteered|Takeover|ReloadOnEveryRole)$'

# These have nothing concurrent to test, or only drive other processes.
sequential=(. ./pkg/starling ./swarm ./agent/appstate ./delta ./server/auth/rights ./cmd/cli/{scaffold,operatorenv}
	./server/control{,/bounds,/cells,/election,/internal/stalls,/joblog,/neighbours,/placement,/workers}
	./internal/{rollout/blame,telemetry/logtext} ./internal/config/{appfile,hclfile,input,units} ./bench/sim/{controlsim,trafficsim}
	./e2e/{backups,imageapps,imagediff,stored,switching,verdicts} ./checks ./checks/{mutants,skips} ./packaging ./packaging/{behaviour,compat,released,units})

# The race detector's sample omits the benchmarks, and these models and seed loops, which run on one goroutine.
models='^Test(IncrementalPackEqualsFullPack|ChangedTreesAreMended|LinkedTreesEqualFreshOnes|PageCacheIsLeftToOthers|UnpackLayerEqualsGoArchive'
models+='|PacksDoNotPileUp|SavedFeedGrowsByChangesAndAlwaysOpens|DamagedObjectsAreFoundAndReplaced|NoWordIsIgnored|ResultsClaimOnlyWhatMachinesConfirmed'
models+='|.*(Git|Checkout|Submodule|Bubblewrap|Cargo|Credential).*|ABuildBeginsColdWhereTheCacheIsNoGood|AnOldCacheIsReplaced)$' # these mostly run other programs

except() { grep -vxFf <(printf '%s\n' "$@"); }

# packages [EXCEPT...]: prints the directories with tests. The longest come first, so that they overlap with the rest.
packages() {
	{
		printf '%s\n' ./agent ./e2e ./worker
		go list -f '{{if or .TestGoFiles .XTestGoFiles}}{{.ImportPath}}{{end}}' ./... | sed "s|^$(go list -m)|.|"
	} | awk '!seen[$0]++' | except "$@"
}

# concurrent prints the packages for the race detector. Its sample has only those whose source starts or synchronizes goroutines:
# a race in another one needs a concurrent user, whose tests run.
concurrent() {
	for dir in $(packages "${sequential[@]}"); do
		if [ -n "${STARLING_TEST_SAMPLE:-}" ]; then
			[[ $dir != *bench* ]] && grep -qE --exclude='*_test.go' '^\s*go [a-z]|\.Go\(|AfterFunc\(|sync\.|atomic\.' "$dir"/*.go || continue
		fi
		echo "$dir"
	done
}

# slow_tests PART prints the directory and name of each test of that part that calls testenv.Slow or testenv.Heavy.
slow_tests() {
	find . -name '*_test.go' -not -path './bin/*' -not -path '*/node_modules/*' -print0 | sort -z | xargs -0 awk -v wanted="$1" '
		/^func / { name = $2; sub(/\(.*/, "", name) }
		/testenv\.(Slow|Heavy)\(/ {
			dir = FILENAME; sub(/\/[^\/]*$/, "", dir)
			if (name !~ /^Test/) { print FILENAME ": " name " must leave testenv.Slow and testenv.Heavy to its top-level tests" >"/dev/stderr"; exit 1 }
			if (name ~ /^Test(TrafficCatchesBadReleases|BulkTrafficBesideRaft)$/) part = "latency" # the load of other tests would change their results
			else if (dir == "./e2e") part = "slow-e2e"
			else if (name == "TestRegionsWithProcesses") part = "slow-packages"
			# These do not depend on timing, so they can use the processor time in which clusters wait.
			else if (dir ~ /^\.\/(bench\/sim\/[a-z]+|raftfsm|server\/(backup|control(\/[a-z]+)?|deploy)|agent\/appstate|internal\/rollout\/traffic)$/) part = "simulators"
			else part = "slow-packages"
			if (part == wanted) print dir, name
		}'
}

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

run() { checks/gotest.sh "$1" "${flags[@]}" "${@:2}"; }

run_slow() {
	tests=$(slow_tests "$part")
	run "$@" -run "^($(cut -d ' ' -f 2 <<<"$tests" | paste -sd '|'))\$" $(cut -d ' ' -f 1 <<<"$tests" | sort -u)
}

case $part in
unit)
	list=$(packages ./e2e)
	exec go test -short -vet=off -p 4 "${flags[@]}" $list
	;;
default)
	prepare
	list=$(packages)
	run standard-quiet -p 4 -parallel 4 $list
	;;
slow-packages)
	prepare
	run_slow standard-quiet -p 4 -parallel 4
	;;
slow-e2e | latency)
	prepare
	run_slow testname -timeout 50m -parallel 8
	;;
simulators)
	GOGC=400 run_slow standard-quiet -timeout 90m -p 2 -exec env # without isolate.sh, whose path would be part of the cache key
	;;
race-packages)
	prepare
	list=$(concurrent | except "${sampled[@]}")
	CGO_ENABLED=1 run standard-quiet -race -p 4 -parallel 4 ${STARLING_TEST_SAMPLE:+-skip "$models"} $list
	;;
race-clusters)
	prepare
	CGO_ENABLED=1 run testname -race -p 2 -parallel 3 -run "$raced" "${sampled[@]}"
	;;
*)
	echo "unknown part $part" >&2
	exit 2
	;;
esac
