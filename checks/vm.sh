#!/usr/bin/env bash
# vm.sh arm64|amd64 PATTERN: runs the agent's tests that match PATTERN in an emulated machine with Debian's kernel and
# cgroups v2. It has no network and no disk. Its packages are kept in bin/_vm.
set -euo pipefail
cd "$(dirname "$0")/.."
arch=$1 pattern=$2
case $arch in
arm64) qemu=(qemu-system-aarch64 -machine virt -cpu cortex-a72) console=ttyAMA0 ;;
amd64) qemu=(qemu-system-x86_64 -cpu max) console=ttyS0 ;;
*)
	echo "unknown architecture $arch: want arm64 or amd64" >&2
	exit 2
	;;
esac
dir=bin/_vm/$arch root=bin/_vm/$arch/root

if [ ! -d "$root" ]; then
	rm -rf "$dir"
	mkdir -p "$dir"
	release=$(. /etc/os-release && echo "$VERSION_CODENAME")
	mmdebstrap --quiet --variant=extract --architectures="$arch" \
		--include="busybox,bash,dash,coreutils,grep,util-linux,libc-bin,runc,crun,linux-image-cloud-$arch" \
		"$release" "$root.new" "$(packaging/debian-mirror.sh)"
	mv "$root.new"/boot/vmlinuz-* "$dir/kernel"
	find "$root.new"/{,usr/}lib -path '*/modules/*' \( -name 'overlay.ko*' -o -name '*_diag.ko*' \) -exec mv -t "$root.new" {} +
	rm -rf "$root.new"/{,usr/}lib/modules "$root.new"/{boot,usr/share,var/cache,var/lib/apt}
	mv "$root.new" "$root"
fi

export CGO_ENABLED=0 GOARCH=$arch
go test -c -vet=off -ldflags='-s -w' -o "$root/agent.test" ./agent
go build -buildvcs=false -ldflags='-s -w' -o "$root/agent-helper" ./agent/testdata/helper
printf '%s' "$pattern" >"$root/pattern"
install checks/vm-init.sh "$root/init"
(cd "$root" && find . | cpio --quiet -o -H newc) >"$dir/initrd"

timeout 40m "${qemu[@]}" -smp 2 -m 6G -nographic -nic none -no-reboot -kernel "$dir/kernel" -initrd "$dir/initrd" \
	-append "console=$console quiet panic=-1" </dev/null | tee "$dir/log"
grep -aq '^tests exited with 0' "$dir/log"
