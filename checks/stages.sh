#!/usr/bin/env bash
# stages.sh [LANE:]STAGE...: runs each stage, which is the arguments of one `make`. It continues after a failure, and then prints
# each stage's time. It fails if a stage failed or did not run, or if a test was skipped in all of them.
#
# Lanes run beside each other, and the stages of one lane in order. A stage without a lane waits for the lanes, and runs alone.
# The lane "idle" runs at the lowest priority, and only the end waits for it. Its stages must not depend on timing.
set -uo pipefail
cd "$(dirname "$0")/.."
export STARLING_TEST_RESULTS=$PWD/bin/results TESTFLAGS=-count=1
results=$STARLING_TEST_RESULTS
rm -rf "$results" && mkdir -p "$results" || exit
stages=("$@" check-skips)

clock() { printf '%d:%02d' $(($1 / 60)) $(($1 % 60)); }
lane_of() { [[ ${stages[$1]} =~ ^([a-z]+): ]] && echo "${BASH_REMATCH[1]}"; }
arguments_of() { sed -E 's/^[a-z]+: *//' <<<"${stages[$1]}"; }
row() { printf '%-28.28s %-7s %7s %7s %7s  %s\n' "$@"; }

# in_session NICENESS COMMAND...: Linux shares the processor equally among sessions (autogroups), so a stage with many
# threads cannot starve one beside it. The session ends with this script.
in_session() {
	setpriv --pdeathsig KILL setsid sh -c '
		[ "$0" = 0 ] || [ ! -w /proc/self/autogroup ] || echo "$0" >/proc/self/autogroup
		exec nice -n "$0" "$@"' "$@"
}

# stage INDEX runs in a subshell, so that its CPU time excludes other stages that end meanwhile.
stage() (
	local began=$SECONDS result=ok niceness=0 words user system TIMEFORMAT='%0U %0S'
	read -ra words <<<"$(arguments_of "$1")"
	local log=$results/$1-${words[0]}.log
	[ "$(lane_of "$1")" != idle ] || niceness=19
	echo "== make ${words[*]}: started at $(clock $began)"
	[ ! -e "$results/built" ] || words+=(BUILT=1)
	{ time in_session $niceness checks/isolate.sh make --no-print-directory "${words[@]}" </dev/null >"$log" 2>&1; } 2>"$log.cpu" || result=FAILED
	[ "${words[0]} $result" != 'build ok' ] || touch "$results/built"
	if grep -aqE '^(ℹ|#) skipped [1-9]' "$log"; then result='FAILED: Node skipped a test'; fi
	read -r user system <"$log.cpu"
	row "$(arguments_of "$1")" "$(lane_of "$1")" "$(clock $began)" "$(clock $((SECONDS - began)))" "$(clock $((user + system)))" "$result" >"$results/$1.row"
	flock "$results" cat "$log" "$results/$1.row"
)

declare -A waiting # the indexes of each lane's stages that have not started
idle=

start_lanes() {
	local lane index
	running=()
	for lane in "${!waiting[@]}"; do
		set -m # for a process group, which the trap ends after an interrupt
		for index in ${waiting[$lane]}; do stage "$index"; done &
		set +m
		if [ "$lane" = idle ]; then idle+=" $!"; else running+=($!); fi
	done
	waiting=()
}

trap 'for job in $(jobs -pr); do kill -KILL -- "-$job"; done' EXIT
for index in "${!stages[@]}"; do
	if lane=$(lane_of "$index"); then
		waiting[$lane]+=" $index"
		continue
	fi
	start_lanes
	((index < $#)) || running+=($idle)
	for job in "${running[@]}"; do wait "$job"; done
	stage "$index"
done

{
	row STAGE LANE START TIME CPU RESULT
	for index in "${!stages[@]}"; do
		cat "$results/$index.row" 2>/dev/null || row "$(arguments_of "$index")" '' '' '' '' 'FAILED: it did not run'
	done
	row total '' '' "$(clock $SECONDS)" '' "$(nproc) x $(sed -n '/^model name/{s/.*: //p;q}' /proc/cpuinfo)"
} >"$results/stages"
echo
cat "$results/stages"
! grep -q FAILED "$results/stages"
