#!/bin/sh
# build.sh [--must | --check]: builds the web page into web/dist, from where the Go build embeds it. Without npm, or where the
# packages cannot be had, it says so and leaves the committed page, unless it must. --check also fails
# unless git has the same bytes.
set -eu
cd "$(dirname "$0")"
without() {
	echo "$1: servers get the web page as it is in web/dist" >&2
	[ -z "$must" ] || exit 1
	exit 0
}
must=${1:-}
command -v npm >/dev/null 2>&1 || without "npm is not here"
if [ ! -e node_modules/.package-lock.json ] || [ package-lock.json -nt node_modules/.package-lock.json ]; then
	npm ci --silent || without "npm ci failed"
fi
if [ "$must" = --check ] || [ ! -e dist/index.html ] || [ -n "$(find src public index.html package-lock.json vite.config.js tsconfig.json -newer dist/index.html)" ]; then
	npm run --silent build
fi
if [ "$must" = --check ] && [ -e ../.git ] && [ -n "$(git ls-files --modified --others dist)" ]; then
	echo "git has another web/dist than web/src gives: make web && git add web/dist" >&2
	exit 1
fi
