#!/usr/bin/env bash
# lint.sh: runs vet and staticcheck on all sources, and stricter linters on those that are new since the first release, tests too.
# checks/first-release-files lists the older files. Update the list when you move or split one.
set -euo pipefail
cd "$(dirname "$0")/.."
if ! xargs ls <checks/first-release-files >/dev/null; then
	echo "Rename or remove these files in checks/first-release-files." >&2
	exit 1
fi
new=$(find . \( -path ./bin -o -name '.?*' -o -name node_modules \) -prune -o -type f -printf '%P\n' | grep -vxFf checks/first-release-files | sort)
if [ -e .git ]; then # without generated files
	new=$(git ls-files --cached --others --exclude-standard | grep -xFf <(echo "$new"))
fi

found=$(bin/golangci-lint run --issues-exit-code 0 --show-stats=false --output.text.print-issued-lines=false --output.text.colors=false ./...)
faults=$(awk -F : 'NR == FNR { new[$0]; next } $1 in new || /\((govet|staticcheck|unused|typecheck)\)$/' <(echo "$new") - <<<"$found")
if [ -n "$faults" ]; then
	echo "$faults" >&2
	exit 1
fi
sed -n '/\.py$/p' <<<"$new" | xargs -r /usr/bin/python3 -m pyflakes
sed -n '/\/testdata\//d; /^web\/test\//d; /\.py$/p' <<<"$new" | xargs -r /usr/bin/python3 -m mypy --strict --ignore-missing-imports --cache-dir=/dev/null
sed -En '/^(e2e|examples)\/.*\.(ts|mjs)$/p' <<<"$new" | xargs -r web/node_modules/.bin/oxlint --config web/.oxlintrc.json
cd web
sed -En 's,^web/((src|test)/.*\.(ts|tsx|js|mjs))$,\1,p' <<<"$new" | xargs -r npx --no-install oxlint --type-aware
