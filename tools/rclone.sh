#!/bin/sh
# Prints the path of an rclone that can serve S3 (1.65 or later; Debian 12 has 1.60). If none is installed, it takes
# conda-forge's. Without micromamba it prints nothing, and the tests that need an S3 server are skipped.
set -eu
dir=$(cd "$(dirname "$0")/.." && pwd)/bin/_rclone
for rclone in "${STARLING_TEST_RCLONE:-rclone}" "$dir/bin/rclone"; do
	if "$rclone" serve s3 --help 2>/dev/null | grep -q auth-key; then
		command -v "$rclone"
		exit
	fi
done
if ! command -v micromamba >/dev/null; then
	echo "Please install rclone 1.65 or later, or micromamba: tests of the object store will be skipped" >&2
	exit
fi
micromamba create -y -q -p "$dir" -c conda-forge 'rclone>=1.65' >&2
echo "$dir/bin/rclone"
