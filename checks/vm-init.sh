#!/bin/sh
# Process 1 of the machine that vm.sh starts.
set -e
export PATH=/usr/sbin:/usr/bin:/sbin:/bin:/busybox
if [ ! -d /busybox ]; then
	mkdir -p /busybox /mnt /proc /sys /dev /run
	/bin/busybox --install -s /busybox
	# Container runtimes call pivot_root, which fails on the initial file system but not on a bind mount of it.
	mount --bind / /mnt
	cd /mnt
	mount --move . /
	exec chroot . /init
fi
mount -t proc proc /proc
mount -t sysfs sysfs /sys
mount -t cgroup2 cgroup2 /sys/fs/cgroup
mount -t devtmpfs devtmpfs /dev
mkdir -p /dev/shm /tmp
mount -t tmpfs tmpfs /dev/shm
mount -t tmpfs tmpfs /tmp
for module in overlay inet_diag tcp_diag udp_diag unix_diag; do insmod /$module.ko*; done
ip link set lo up
uname -mr
status=0
STARLING_TEST_AGENT_HELPER=/agent-helper /agent.test -test.v -test.parallel 1 -test.run "$(cat /pattern)" || status=$?
echo "tests exited with $status"
poweroff -f
