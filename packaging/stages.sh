#!/usr/bin/env bash
# stages.sh STAGE...: runs each stage, which is the arguments of one `make`. It continues after a failure, then prints
# each stage's time, and checks that no test was skipped in all of them.
#
# "&N A, B" runs stages in the background, one after the other, with the niceness N. They use the processor time in which
# other stages wait for clusters. They must not write what others read, and at 19 they must not depend on timing.
#
# "?N A" runs a stage only if N minutes remain of STAGES_MINUTES, if that is set. Otherwise the summary lists it as NOT RUN.
set -uo pipefail
cd "$(dirname "$0")/.."
export STARLING_TEST_RESULTS=$PWD/bin/results TESTFLAGS=-count=1
results=$STARLING_TEST_RESULTS
rm -rf "$results" && mkdir -p "$results" || exit

clock() { printf '%d:%02d' $(($1 / 60)) $(($1 % 60)); }
row() { printf '%-30s %7s %7s %7s  %s\n' "$@" >>"$results/stages"; }

# stage NICENESS ARGUMENTS [LABEL]
stage() {
	local began=$SECONDS result=ok words user system TIMEFORMAT='%0U %0S'
	read -ra words <<<"$2"
	local name=${words[0]}
	echo "== make $2"
	{ time nice -n "$1" make --no-print-directory "${words[@]}" 2>&1 | tee "$results/$name.log"; } 2>"$results/$name.cpu" || result=FAILED
	if grep -aE '^(ℹ|#) skipped [1-9]' "$results/$name.log"; then result='FAILED: Node skipped a test'; fi
	read -r user system <"$results/$name.cpu"
	row "$name${3:-}" "$(clock $began)" "$(clock $((SECONDS - began)))" "$(clock $((user + system)))" "$result"
}

# background NICENESS STAGES
background() {
	local stages each
	IFS=, read -ra stages <<<"$2"
	for each in "${stages[@]}"; do stage "$1" "${each# }" ' (background)'; done
}

row STAGE START TIME CPU RESULT
trap 'for job in $(jobs -pr); do kill -- "-$job"; done' EXIT
for each; do
	if [[ $each =~ ^\&([0-9]+)\ (.*) ]]; then
		set -m # for a process group, which the trap ends after an interrupt
		background "${BASH_REMATCH[@]:1}" </dev/null >"$(mktemp "$results/XXXXXX.background")" &
		set +m
	elif [[ $each =~ ^\?([0-9]+)\ (.*) ]]; then
		wait # the time that background stages still need is unknown
		if [ -n "${STAGES_MINUTES:-}" ] && ((SECONDS > (STAGES_MINUTES - BASH_REMATCH[1]) * 60)); then
			row "${BASH_REMATCH[2]%% *}" '' '' '' 'NOT RUN: no time left'
		else
			(stage 0 "${BASH_REMATCH[2]}")
		fi
	else
		(stage 0 "$each") # in a subshell, so that its CPU time excludes background stages that end meanwhile
	fi
done
wait
find "$results" -name '*.background' -exec cat {} +
stage 0 check-skips
row total '' "$(clock $SECONDS)" '' ''
echo
cat "$results/stages"
! grep -q FAILED "$results/stages"
