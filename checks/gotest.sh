#!/bin/sh
# gotest.sh FORMAT ARG...: runs `go test`, and prints results as they arrive, in a format of gotestsum.
# If STARLING_TEST_RESULTS names a directory, it saves the events there for checks/skips.
set -eu
cd "$(dirname "$0")/.."
format=$1
shift
if [ -n "${STARLING_TEST_RESULTS:-}" ]; then
	GOTESTSUM_JSONFILE=$(mktemp "$STARLING_TEST_RESULTS/XXXXXX.json")
	export GOTESTSUM_JSONFILE
fi
CGO_ENABLED=0 go -C tools build -o ../bin/ gotest.tools/gotestsum
exec bin/gotestsum --format "$format" --format-hide-empty-pkg --hide-summary skipped -- -vet=off -exec "'$PWD/checks/isolate.sh'" "$@"
