#!/bin/sh
# unpack.sh DIR: unpacks the Debian packages of the images and their clients into DIR. It needs root, but installs and starts nothing.
set -eu
root=$1
packages='busybox util-linux nginx apache2-bin postgresql redis-server php-fpm libfcgi-bin nodejs python3'
if [ "$(cat "$root/packages" 2>/dev/null)" = "$packages" ]; then exit 0; fi
debs=$(mktemp -d)
trap 'rm -rf "$debs"' EXIT
chmod 755 "$debs"
touch "$debs/status" # apt sees no installed package, and so fetches every dependency
download() {
	apt-get -qq -o Dir::State::status="$debs/status" -o Dir::Cache="$debs" -o Dir::Cache::archives="$debs" -o Debug::NoLocking=1 \
		install --download-only --no-install-recommends $packages
}
download || { apt-get update -qq && download; }
rm -f "$debs"/libllvm* "$debs"/libz3* "$debs"/*perl* "$debs"/locales_* "$debs"/systemd_* # large, and in no image
for dir in bin sbin lib lib64; do
	mkdir -p "$root/usr/$dir"
	ln -sfn "usr/$dir" "$root/$dir"
done
for deb in "$debs"/*.deb; do
	dpkg-deb --fsys-tarfile "$deb" | tar -x -C "$root" --keep-directory-symlink --exclude=./usr/share/doc --exclude=./usr/share/man --exclude=./usr/share/locale
done
echo "$packages" >"$root/packages"
