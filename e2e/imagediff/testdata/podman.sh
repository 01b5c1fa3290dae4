# podman.sh OPTION...: runs ./image.tar and leaves the probe's reports in ./out. It must run in namespaces of its own.
set -eu
for dir in /run /dev/shm /var/lib; do mount -t tmpfs tmpfs $dir; done
umount -l /sys/fs/cgroup
mount -t cgroup2 cgroup2 /sys/fs/cgroup
pod() {
	podman --root "$PWD/root" --runroot /run/storage --storage-driver overlay --runtime crun --cgroup-manager cgroupfs --events-backend file "$@"
}
export CONTAINERS_CONF="${0%/*}/containers.conf" TMPDIR="$PWD"
mkdir -m 777 out
pod load -q -i image.tar
pod run -d --name probe --pull never --cgroups disabled --network host -v "$PWD/out:/out" "$@" "$(pod images -q)"
until grep -qs '^@end' out/release; do sleep 0.1; done
pod exec probe /probe /out/check
touch out/release.urgent
pod stop -t 60 probe
