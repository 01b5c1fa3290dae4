#!/bin/sh
# Prints the table of docs/contributing/benchmarks.md, "Predictions against measurements". Run it as root on an idle computer.
set -eu
PATH=$(realpath "$(dirname "$0")/../../bin"):$PATH
costs=$(starling-bench capacity --measure --deployments 10 --json |
	jq -r '.assumptions[] | select(.flag | test("^overhead$|-per-gb$")) | "--\(.flag)=\(.value)"' | xargs)
echo "$costs"
echo "| shape | measured | predicted | error |"
echo "|---|---|---|---|"

# row TITLE SECONDS FLAG… compares a measurement with the prediction for a first deployment in one wave.
row() {
	title=$1 measured=$2
	shift 2
	# shellcheck disable=SC2086 # the costs are several flags
	predicted=$(starling-bench capacity $costs --deployments 10 --waves 1 --wave-time 0s --json "$@" | jq .alone_s.whole)
	awk -v t="$title" -v m="$measured" -v p="$predicted" 'BEGIN { printf "| %s | %.1f s | %.1f s | %+.0f%% |\n", t, m, p, 100 * (p / m - 1) }'
}

# shape MB MACHINES MBIT deploys one file from a commit. The machines share this computer's cores.
shape() {
	first=$(starling-bench update --shapes file --percent $(($1 / 10)) --machines "$2" --rate "$3" --rounds 1 --rsync=false --json | jq .shapes.file.first)
	row "$1 MB to $2 machines at $3 Mbit/s" "$(echo "$first" | jq .wall_s)" --artifact "$1MB" --machines "$2" --regions 1 \
		--rate "$3" --cache-rate "$3" --worker-rate "$3" --caches 1 --replicas 1 \
		--cores "$(jq -n "$(nproc) / $2")" --build "$(echo "$first" | jq '.git_s + .build_s')s"
}

shape 30 12 25
shape 50 6 100
shape 40 16 10000

# A pushed artifact needs no worker.
row "200 MB to a region that is 160 ms away, at 100 Mbit/s" "$(starling-bench wan --bytes 200MB --rate 100 --tcp=false --json | jq .healthy_s)" \
	--artifact 200MB --machines 2 --regions 2 --wan-rate 100 --rate 10000 --build 0s --scan-per-gb 0 --upload-per-gb 0 --worker-rate 1e7
