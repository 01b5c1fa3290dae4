#!/bin/sh
# manual.sh DIR: copies docs to the new directory DIR. Links that leave docs become links to this commit in the repository.
set -eu
root=$(dirname "$0")/../..
url=https://github.com/starlingdeploy/starling/blob/$(git -C "$root" rev-parse HEAD 2>/dev/null || echo main)
cp -R "$root/docs" "$1"
sed -i "s|](\.\./|]($url/|g" "$1"/*.md
sed -i "s|](\.\./\.\./|]($url/|g" "$1"/*/*.md
chmod -R u=rwX,go=rX "$1"
find "$1" -exec touch -d "@${SOURCE_DATE_EPOCH:-0}" {} + # nfpm keeps the times of a tree
