#!/bin/sh
# measure.sh DIR: writes the result files from which `make bench` fills the tables. It keeps those of the same commit, so an
# interrupted run resumes.
set -eu
out=$(realpath -m "$1")
cd "$(dirname "$0")/../.."
mkdir -p "$out"
traefik=$(tools/traefik.sh)
PATH=$PWD/bin:$PWD/bin/buildkit/bin:$PATH${traefik:+:$(dirname "$traefik")}
version=$(starling-bench --version | awk '{ print $NF }')

measure() {
	result=$out/$1.json
	shift
	[ -f "$result" ] && [ "$(jq -r .version "$result")" = "$version" ] && return
	rm -f "$result.new"
	# A load test that fails is recorded too. Repeating it until it passes would bias its figures.
	starling-bench "$@" --out "$result.new" || [ "$1" = load ]
	mv "$result.new" "$result"
}
swarm() { measure "$@" --small-chunks --duration 30m ${KRAKEN:+--compare kraken-tuned --kraken "$KRAKEN"}; }
figure() { jq ".runs[0].repeats[0].result | $2" "$out/$1.json"; }

measure wan wan --build --update --bytes 10GB --tcp=false
# Links limit the first three, so that one round suffices.
swarm slow swarm --machines 40 --bytes 20MB --rate 10
swarm medium swarm --machines 24 --bytes 60MB --rate 25
swarm large swarm --machines 8 --bytes 500MB --rate 200
swarm quick swarm --machines 40 --bytes 20MB --rate 100 --rounds 3
swarm many swarm --machines 120 --bytes 6MB --rate 50 --rounds 3
swarm unshaped swarm --machines 8 --bytes 500MB --rounds 3
swarm tcp swarm --machines 8 --bytes 500MB --rounds 3 --tcp
swarm single swarm --machines 1 --bytes 1GB --rounds 3
measure dockerfile dockerfile
measure image image
measure tree update --shapes tree
npm install --prefix bin/_node --silent --ignore-scripts express@4 ejs@3 pg@8 sequelize@6 date-fns@3 typescript@5
(unset GOFLAGS # the Go app keeps its debug information
	measure push update --shapes go-relinked,jar,node-copied --go-app cmd/starling --node-app bin/_node --push --machines 16 --rate 100)
measure serve serve --switch proxy --compare "haproxy${traefik:+,traefik}" --drain 30s --rounds 5 --round 1s
measure build build
measure submit submit
measure fleet fleet --machines 100000 --steady 20s

# The simulation gets this host's costs. Unpacking is timed on the first release, because an update writes only what differs.
sed -E -e "s/(cpu-per-gb += ).*/\1$(figure unshaped '.cpu_s_per_gb * 10 | ceil / 10')/" \
	-e "s/(unpack += )\"[0-9]+s\"/\1\"$(figure wan '.healthy_s - .regions[0].placed_s | ceil')s\"/" \
	-e "s/(unpack += )\"[0-9]+ms\"/\1\"$(figure tree '.shapes.tree.update.wall_s * 1000 | ceil')ms\"/" \
	bench/scenarios/global.hcl >"$out/global.hcl"
measure global run "$out/global.hcl"
measure serving load --serving --churn 5% --seed 1 --regions 1 --machines 6 --apps 21 --deployments 500 \
	--election-interval 1m --min-requests 50000 --min-shipped 150
cp "$out/global.hcl" bench/scenarios/global.hcl
