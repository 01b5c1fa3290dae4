#!/usr/bin/env bash
# release.sh: makes programs, clients for macOS and Windows, packages and their checksums in OUT, for each of ARCHS. The same commit gives the same bytes.
set -euo pipefail
cd "$(dirname "$0")/.."
umask 022
out=${OUT:-bin/release}
archs=${ARCHS:-amd64 arm64}
nfpm=github.com/goreleaser/nfpm/v2/cmd/nfpm@v2.49.1

version=${VERSION:-$(packaging/version.sh)}
version=${version#v}
if [[ ! $version =~ ^[0-9]+\.[0-9]+\.[0-9]+[-+.0-9A-Za-z]*$ ]]; then
	echo "VERSION=$version: want one like 1.2.0 or 1.2.0-rc1" >&2
	exit 2
fi
for arch in $archs; do
	if [ "$arch" != amd64 ] && [ "$arch" != arm64 ]; then
		echo "ARCHS has $arch: want amd64, arm64 or both" >&2
		exit 2
	fi
done
SOURCE_DATE_EPOCH=${SOURCE_DATE_EPOCH:-$(git log -1 --format=%ct)}
export SOURCE_DATE_EPOCH CGO_ENABLED=0

stage=$(mktemp -d)
trap 'rm -rf "$stage"' EXIT
mkdir -p "$stage/out" "$out"
command -v nfpm >/dev/null || GOBIN=$stage/tools go install $nfpm
PATH=$PATH:$stage/tools

build() { # OS ARCH
	[ -e "$stage/$1-$2" ] || GOOS=$1 GOARCH=$2 go build -trimpath -buildvcs=false \
		-ldflags "-s -w -X main.version=v$version" -o "$stage/$1-$2" ./cmd/starling
}

packaging/package/manual.sh "$stage/doc"

# The program describes itself; without the environment, which would show in the defaults of flags.
build "$(go env GOHOSTOS)" "$(go env GOHOSTARCH)"
starling() { env -i TZ=UTC SOURCE_DATE_EPOCH="$SOURCE_DATE_EPOCH" "$stage/$(go env GOHOSTOS)-$(go env GOHOSTARCH)" "$@"; }
starling man "$stage/man"
gzip -9n "$stage"/man/*
for shell in bash zsh fish; do
	starling completion $shell >"$stage/completion.$shell"
done

for arch in $archs; do
	build linux "$arch"
	cp "$stage/linux-$arch" "$stage/out/starling_${version}_linux_$arch"
	build darwin "$arch"
	cp "$stage/darwin-$arch" "$stage/out/starling_${version}_darwin_$arch"
	build windows "$arch"
	cp "$stage/windows-$arch" "$stage/out/starling_${version}_windows_$arch.exe"
	for format in deb rpm; do # to both, 1.2.0~rc1 comes before 1.2.0
		STAGE=$stage ARCH=$arch VERSION=${version//-/\~} nfpm package --config packaging/package/nfpm.yaml --packager $format --target "$stage/out" >/dev/null
	done
done
(cd "$stage/out" && sha256sum starling* >SHA256SUMS)
rm -f "$out"/starling[-_][0-9]*
mv "$stage"/out/* "$out"
ls -1 "$out"/*
