#!/bin/sh
# Before a removal, which dpkg calls "remove" and rpm "0"; not before an upgrade.
set -e
[ "$1" = remove ] || [ "$1" = 0 ] || exit 0
if [ ! -d /run/systemd/system ]; then
	for unit in starling.service starling-machine.service; do
		[ -e "/etc/systemd/system/$unit" ] || systemctl disable "$unit"
	done
	exit 0
fi
for unit in starling.service starling-machine.service; do
	case $(systemctl show --property=ExecStart "$unit") in
	*"path=/usr/bin/starling "*)
		systemctl disable --now "$unit"
		if systemctl --quiet is-failed "$unit"; then systemctl reset-failed "$unit"; fi
		;;
	esac
done

# Apps outlive their agent, but nobody would look after them now. A keeper that is told to end stops its app in good order.
units=starling-machine.service
for scope in $(systemctl list-units --plain --no-legend 'starling-*.scope' | cut -d ' ' -f 1); do
	if systemctl show --value --property=Before "$scope" | grep -qwF starling-machine.service; then units="$units $scope"; fi
done
keepers() {
	for unit in $units; do
		for file in $(grep -ls "/$unit\$" /proc/[0-9]*/cgroup); do
			process=${file%/cgroup}
			if grep -qszx keeper "$process/cmdline"; then echo "${process#/proc/}"; fi
		done
	done
}
for pid in $(keepers); do
	kill "$pid" || true # it has ended meanwhile
done
for secrets in /run/starling-0-* /dev/shm/starling-0-*; do
	case $(readlink "$secrets/.owner") in
	/var/lib/starling | /var/lib/starling/* | /var/lib/starling-machine/*) [ -e /usr/local/bin/starling ] || rm -rf "$secrets" ;;
	esac
done
for _ in $(seq 90); do
	[ -n "$(keepers)" ] || exit 0
	sleep 1
done
echo "starling: some apps are still stopping, and end when their stop_timeout is over" >&2
