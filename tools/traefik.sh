#!/bin/sh
# Prints the path of Traefik 3, which Debian lacks. If none is installed, it takes conda-forge's.
# Without micromamba it prints nothing, and the test of the production guide is skipped.
set -eu
dir=$(cd "$(dirname "$0")/.." && pwd)/bin/_traefik
for traefik in "${STARLING_TEST_TRAEFIK:-traefik}" "$dir/bin/traefik"; do
	if "$traefik" --help 2>/dev/null | grep -qi asdefault; then
		command -v "$traefik"
		exit
	fi
done
if ! command -v micromamba >/dev/null; then
	echo "Please install Traefik 3, or micromamba: the test of the production guide will be skipped" >&2
	exit
fi
micromamba create -y -q -p "$dir" -c conda-forge 'traefik=3.7' >&2
echo "$dir/bin/traefik"
