#!/bin/sh
# Prints the mirror from which this computer gets its release of Debian.
set -eu
release=$(. /etc/os-release && echo "$VERSION_CODENAME")
mirror=$(apt-get indextargets --format '$(REPO_URI)' 'Label: Debian' "Codename: $release" | head -n 1)
if [ -z "$mirror" ]; then
	echo "apt knows no mirror of Debian $release: run this on Debian, after apt-get update" >&2
	exit 1
fi
echo "$mirror"
