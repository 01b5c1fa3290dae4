# The steps of the scenario dockerfile: sh -c SCRIPT sh STEP ARGUMENT...
# WORK is the run's directory, and REGISTRY the host and port of its registry.
set -eu
export TMPDIR="$WORK" CONTAINERS_CONF="$WORK/containers.conf"
limits="--ulimit nofile=1024:1024 --ulimit nproc=4096:4096" # the defaults need CAP_SYS_RESOURCE

builder() { buildah --root "$WORK/b" --runroot "$WORK/br" --storage-driver overlay "$@"; }
repo() { git -C "$WORK/repo" -c user.name=Bench -c user.email=bench@starling.example "$@"; }

# on MACHINE ARGUMENT... runs podman.
on() {
	dir=$WORK/p$1
	shift
	podman --root "$dir" --runroot "${dir}r" --tmpdir "${dir}t" --storage-driver overlay --runtime runc "$@"
}

# prepare FILES STEPS pushes a base image with busybox and an archive of FILES, and creates the repository.
prepare() {
	mkdir -p "$WORK/base/bin" "$WORK/repo"
	tar -C "${1:-$(go env GOROOT)/src/cmd}" --owner 0 --group 0 --sort name -cf "$WORK/base/packages.tar" .
	cd "$WORK"
	printf '[engine]\ncgroup_manager = "cgroupfs"\nevents_logger = "none"\nlock_type = "file"\n' >containers.conf
	cp "$(command -v busybox)" base/bin/
	for name in sh mkdir tar httpd; do ln -s busybox base/bin/$name; done
	printf 'FROM scratch\nCOPY . /\n' >base/Dockerfile
	builder build -t "$REGISTRY/base" base
	builder push --tls-verify=false "$REGISTRY/base"
	cat >repo/Dockerfile <<-END
		FROM $REGISTRY/base
		WORKDIR /app
		$2
		EXPOSE 8080
		STOPSIGNAL SIGKILL
		CMD ["httpd", "-f", "-p", "8080"]
	END
	echo .git >repo/.dockerignore
	echo Hello >repo/index.html
	repo init --initial-branch main
	git clone repo checkout
}

# commit LINE changes the page /healthz. Requests for another path would count as visitors, whose results a wave waits for.
commit() {
	echo "$1" >"$WORK/repo/healthz"
	repo add --all
	repo commit --message "$1"
	sleep 1 # the previous side may still be removing a release
	sync -f "$WORK"
}

build() {
	git -C "$WORK/checkout" pull origin main
	# shellcheck disable=SC2086 # several options
	builder build --layers --isolation chroot $limits -t "$REGISTRY/app" "$WORK/checkout"
	builder push --tls-verify=false "$REGISTRY/app"
}

# replace MACHINE. The timeout ends the container if the benchmark is killed.
replace() {
	# shellcheck disable=SC2086 # several options
	on "$1" run --detach --replace --name app --pull always --tls-verify=false --network host --timeout 3600 $limits "$REGISTRY/app"
}

# remove MACHINE
remove() {
	on "$1" rm --all --force
	# conmon runs podman once more, which mounts the store again.
	while pgrep -f -- "--root $dir " >/dev/null; do sleep 0.1; done
	on "$1" rmi --all --force
}

unmount() { findmnt --list --noheadings --output TARGET | grep -F "$WORK/" | sort -r | xargs -r -d '\n' umount --lazy; }

"$@"
