#!/bin/sh
# Prints a directory with MinIO's minio and mc: $STARLING_TEST_MINIO, or else one with conda-forge's builds.
set -eu
if [ -n "${STARLING_TEST_MINIO:-}" ]; then exec realpath "$STARLING_TEST_MINIO"; fi
dir=$(cd "$(dirname "$0")/.." && pwd)/bin/_minio
if [ ! -x "$dir/bin/minio" ] || [ ! -x "$dir/bin/mc" ]; then
	if ! command -v micromamba >/dev/null; then
		echo "Please install micromamba, or set STARLING_TEST_MINIO to a directory with minio and mc" >&2
		exit 1
	fi
	micromamba create -y -q -p "$dir" -c conda-forge minio-server minio-client >&2
fi
echo "$dir/bin"
