#!/bin/sh
# make.sh DEBIAN_ROOT DIR: makes versions 1 and 2 of five images with buildah, as OCI layouts DIR/NAME:VERSION, unless DIR exists.
# docker.sh adds one image that Docker makes.
set -eu
root=$(cd "$1" && pwd) dir=$2
[ ! -d "$dir" ] || exit 0
rm -rf "$dir.new"
mkdir -p "$dir.new"
work=$(cd "$dir.new" && pwd)
export BUILDAH_ISOLATION=chroot
b() { buildah --root "$work/storage" --runroot "$work/run" "$@"; }

# The base has a setuid program and hard links from Debian, a file capability, and whiteouts.
c=$(b from scratch)
b add --quiet "$c" "$root" /
b commit --quiet --rm "$c" debian
c=$(b from debian)
b run "$c" sh -c 'apt-get update -qq && apt-get install -y -qq --no-install-recommends iputils-ping && rm -r /usr/share/doc /usr/share/man' >/dev/null
b commit --quiet --rm "$c" base

image() { # NAME BASE PACKAGES FILE CONFIG…
	name=$1 c=$(b from "$2") packages=$3 file=$4
	shift 4
	[ -z "$packages" ] || b run "$c" sh -c "DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends $packages" >/dev/null
	b add --quiet "$c" "$file" /app/
	b config --workingdir /app "$@" "$c"
	b commit --quiet --rm "$c" "$name"
	for version in 1 2; do
		c=$(b from "$name")
		echo "v$version" >"$work/version"
		b add --quiet "$c" "$work/version" /app/version
		b commit --quiet --rm --disable-compression=false "$c" "oci:$work/$name:$version"
	done
}
cd "$(dirname "$0")"
CGO_ENABLED=0 go build -buildvcs=false -o "$work/server" ./server.go
image go scratch '' "$work/server" --entrypoint '["/app/server"]' --user 65532:65532
image nginx base nginx-light nginx.sh --cmd '["sh", "nginx.sh"]' --stop-signal SIGQUIT
image python base python3 server.py --cmd '["python3", "server.py"]' --user nobody
image node base nodejs server.js --cmd '["node", "server.js"]' --user www-data
image postgres base postgresql postgres.sh --entrypoint '["sh", "postgres.sh"]' --stop-signal SIGINT
unshare --mount --pid --fork --mount-proc ./docker.sh "$root" "$work"
b rmi --all --force >/dev/null
rm -rf "$work/storage" "$work/run"
mv "$work" "${work%.new}"
