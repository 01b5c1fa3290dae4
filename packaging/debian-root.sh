#!/bin/sh
# debian-root.sh DIR: makes a small Debian in DIR, of this computer's release and from its mirror, unless it is there.
# The tests of the packages start their hosts from it, and never change it.
set -eu
root=$1
[ ! -d "$root" ] || exit 0
release=$(. /etc/os-release && echo "$VERSION_CODENAME")
mirror=$("$(dirname "$0")/debian-mirror.sh")
rm -rf "$root.new"
mkdir -p "$root.new"
unshare --mount --pid --fork --mount-proc debootstrap --variant=minbase \
	--include=systemd,systemd-sysv,dbus,iproute2,procps,curl,man-db,bash-completion,git,bubblewrap,busybox,rpm \
	"$release" "$root.new" "$mirror"
mv "$root.new" "$root"
