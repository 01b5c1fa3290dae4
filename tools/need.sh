#!/bin/sh
# need.sh COMMAND[:PACKAGE]…: sees that each command, or file by its whole path, is there; on Debian as root it
# installs the package that has it, else it says how. It uses sudo only if the user agrees at a terminal.
# need.sh --unpack COMMAND:PACKAGE: puts only that command into bin/, for a package that would start a service.
set -eu
if [ "${1:-}" = --unpack ]; then
	name=${2%%:*} package=${2##*:} bin=$(dirname "$0")/../bin
	if command -v "$name" >/dev/null 2>&1 || [ -x "$bin/$name" ]; then exit 0; fi
	tmp=$(mktemp -d)
	trap 'rm -rf "$tmp"' EXIT
	# Newer releases of Debian may have a package of the command alone.
	download() (cd "$tmp" && { apt-get download -qq "$name" || apt-get download -qq "$package"; } 2>log)
	if ! download && ! { [ "$(id -u)" -eq 0 ] && apt-get update -qq && download; }; then
		cat "$tmp/log" >&2
		echo "Please install $name, which comes with $package" >&2
		exit 1
	fi
	dpkg-deb --extract "$tmp"/*.deb "$tmp/files"
	install -D "$tmp"/files/usr/*bin/"$name" "$bin/$name"
	exit 0
fi
missing=
for want in "$@"; do
	command -v "${want%%:*}" >/dev/null 2>&1 || [ -f "/${want%%:*}" ] || missing="$missing ${want##*:}"
done
[ -n "$missing" ] || exit 0
if ! command -v apt-get >/dev/null 2>&1; then
	echo "Please install:$missing" >&2
	exit 1
fi
sudo=
if [ "$(id -u)" -ne 0 ]; then
	echo "Packages are missing. To install them: sudo apt-get install$missing" >&2
	[ -t 0 ] && [ -t 2 ] && printf 'Run that now? [y/N] ' >&2 && read -r answer && [ "$answer" = y ] || exit 1
	sudo=sudo
fi
exec 9<"$0" && flock 9 # stages of CI run concurrently, and apt-get update does not wait for its lock
echo "installing:$missing"
$sudo apt-get update -qq && DEBIAN_FRONTEND=noninteractive $sudo apt-get install -y -qq -o DPkg::Lock::Timeout=300 $missing >/dev/null 9<&- || {
	echo "Please install these packages, then try again: apt-get install$missing" >&2
	exit 1
}
