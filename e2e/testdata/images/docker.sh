#!/bin/sh
# docker.sh DEBIAN_ROOT DIR: builds versions 1 and 2 of a Node image with a private Docker daemon, and saves them as
# DIR/docker-VERSION.tar. Run it in new mount and PID namespaces, so that nothing outlives it.
set -eu
root=$1 dir=$2
mount -t tmpfs none /run
echo '{}' >/run/daemon.json
export DOCKER_HOST=unix:///run/docker.sock DOCKER_BUILDKIT=0
dockerd --config-file /run/daemon.json --data-root "$dir/docker" --bridge=none --iptables=false --ip-forward=false --userland-proxy=false 2>"$dir/dockerd.log" &
daemon=$!
tries=60
until docker info >/dev/null 2>&1; do
	tries=$((tries - 1))
	[ $tries -gt 0 ] || { cat "$dir/dockerd.log" >&2 && exit 1; }
	sleep 1
done
tar -C "$root" -c . | docker import - debian >/dev/null
for version in 1 2; do
	docker build --quiet --network host --build-arg VERSION=$version --tag shop:$version "$(dirname "$0")" >/dev/null
	docker save --output "$dir/docker-$version.tar" shop:$version
done
kill $daemon
wait $daemon
rm -rf "$dir/docker" "$dir/dockerd.log"
