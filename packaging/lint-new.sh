#!/usr/bin/env bash
# lint-new.sh: has linters look at the sources that are new since the first release, tests too. A file that was there
# before is left as it is, also where it has moved or was split since.
set -euo pipefail
cd "$(dirname "$0")/.."
first=2effe5a53398d1bd87b070df49c3c5f42146ba2e
if ! git cat-file -e $first 2>/dev/null; then
	echo "lint-new.sh tells new files by the history since ${first:0:7}, which is not here: git fetch --unshallow" >&2
	exit 1
fi

# What was added, commit by commit, under the name that it has now.
new=$({
	git log --reverse --topo-order --format= --name-status --find-copies -l0 $first..HEAD
	git diff --name-status --find-copies -l0 HEAD
	git ls-files --others --exclude-standard | sed 's/^/A\t/'
} | awk -F '\t' '
	$1 == "A" { new[$2] }
	$1 ~ /^[RC]/ && $2 in new { new[$3] }
	$1 ~ /^[RD]/ { delete new[$2] }
	END { for (f in new) print f }' | sort)

found=$(bin/golangci-lint run --issues-exit-code 0 --show-stats=false --output.text.print-issued-lines=false --output.text.colors=false ./...)
faults=$(awk -F : 'NR == FNR { new[$0]; next } $1 in new' <(echo "$new") - <<<"$found")
if [ -n "$faults" ]; then
	echo "$faults" >&2
	exit 1
fi
sed -n '/\.py$/p' <<<"$new" | xargs -r /usr/bin/python3 -m pyflakes
sed -n '/\.py$/p' <<<"$new" | xargs -r /usr/bin/python3 -m mypy --strict --ignore-missing-imports --cache-dir=/dev/null
sed -En '/^examples\/.*\.(ts|mjs)$/p' <<<"$new" | xargs -r web/node_modules/.bin/oxlint --config web/.oxlintrc.json
cd web
sed -En 's,^web/((src|test)/.*\.(ts|tsx|js|mjs))$,\1,p' <<<"$new" | xargs -r npx --no-install oxlint --type-aware
