#!/bin/sh
# isolate.sh PROGRAM ARG...: runs a program in its own PID namespace, if the host permits that.
# Agents and workers read every process in /proc, which costs much CPU beside other tests. And no process outlives the program.
if [ "$(id -u)" -ne 0 ] || ! unshare --pid --fork --mount-proc true 2>/dev/null; then exec "$@"; fi
# Some names on the host contain a PID, so each namespace starts at another. The shell stays as process 1, to reap orphans.
exec unshare --pid --fork --mount-proc --kill-child sh -c '
	first=$(shuf -n 1 -i "1000-$(($(cat /proc/sys/kernel/pid_max) / 2))")
	[ ! -w /proc/sys/kernel/ns_last_pid ] || echo "$first" >/proc/sys/kernel/ns_last_pid
	"$@"
	status=$?
	[ -z "${STARLING_TEST_RESULTS:-}" ] || { echo "$PWD ${1##*/}" && times; } >>"$STARLING_TEST_RESULTS/cpu.$first"
	exit $status' sh "$@"
