#!/bin/bash
# Usage: run.sh BINARY SCENARIO RESULT_DIRECTORY
# Runs one scenario. The caller provides new network, mount and PID namespaces, so every run has the same paths.
set -Eeuo pipefail
shopt -s inherit_errexit nullglob
if [ $$ != 1 ]; then
  echo "run.sh must be process 1 of new namespaces" >&2
  exit 1
fi
TESTDATA=$(realpath "$(dirname "$0")")
RESULT=$(realpath "$3")
WORK=/run/scenario

umask 022
mount --make-rprivate /
mount -t proc proc /proc
mount -t tmpfs -o mode=755 tmpfs /run
mount -t tmpfs tmpfs /dev/shm
ip link set lo up

mkdir -p "$WORK"/{bin,home,tmp,observations}
mkdir -m 777 "$WORK/shared" # files that the scenario exchanges with apps and hooks
touch "$WORK/bin/starling"
mount --bind "$1" "$WORK/bin/starling"
cp -r --no-preserve=mode "$TESTDATA"/{apps,programs} "$WORK"
cd "$WORK"
export PATH=$WORK/bin:$PATH HOME=$WORK/home TMPDIR=$WORK/tmp

. "$TESTDATA/observe.sh"
. "$TESTDATA/cluster.sh"

completed=false
finish() {
  cp -r --parents observations ./*.log cluster/*/*.log "$RESULT"
  if ! $completed; then
    echo "the scenario did not reach its end" >&2
    tail -n 8 ./*.log cluster/*/*.log >&2
  fi
  stop_cluster
  $completed || exit 1
}
trap finish EXIT
trap 'echo "${BASH_SOURCE[0]##*/}:$LINENO: failed: $BASH_COMMAND" >&2' ERR
. "$TESTDATA/scenarios/$2.sh"
completed=true
