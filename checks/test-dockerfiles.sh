#!/bin/sh
# Runs the tests of Dockerfile builds as root and as nobody, with BuildKit and with buildah.
# Root uses the system's buildah, and nobody conda-forge's if micromamba is installed.
# A sample has only BuildKit as nobody, and buildah as root.
set -eu
if [ "${1:-}" = --as-nobody ]; then # in a mount namespace, so the host's accounts stay as they are
	dir=$2
	install -m 755 "$3" "$dir/test"
	shift 3
	echo nobody:3000000:65536 >"$dir/ids"
	mount --bind "$dir/ids" /etc/subuid
	mount --bind "$dir/ids" /etc/subgid
	cd "$dir"
	HOME=$dir PATH=$dir/conda/bin:$dir/bin:$PATH exec setpriv --reuid nobody --regid nogroup --clear-groups ./test "$@"
fi
cd "$(dirname "$0")/.."
umask 022
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
chmod 755 "$dir"
sample=${STARLING_TEST_SAMPLE:-}
if [ -z "$sample" ] && command -v micromamba >/dev/null; then
	micromamba create -y -q -p "$dir/conda" -c conda-forge 'buildah>=1.41'
fi
cp -R bin/buildkit/bin "$dir/bin"
export PATH="$dir/bin:$PATH"
run() { checks/gotest.sh testname -count=1 -parallel 4 -run '^TestDockerfile' "$@"; }
for engine in buildkit buildah; do
	export STARLING_TEST_DOCKERFILES=$engine
	[ "$sample" ] && [ $engine = buildkit ] || run ./worker ./e2e
	[ "$sample" ] && [ $engine = buildah ] || run -skip Generated -exec "unshare --mount '$PWD/checks/test-dockerfiles.sh' --as-nobody '$dir'" ./worker
done
