# go-metrics/compat reports to hashicorp/go-metrics, as serf and raft do, only with this tag.
GOFLAGS  += -tags=hashicorpmetrics
# As in the programs, so that tests and linters find their packages compiled.
GOFLAGS  += -trimpath
# The compiler and linker need a quarter less time with fewer garbage collections. Tests keep the default.
GOFLAGS  += '-toolexec=env GOGC=400'
# Stack traces and profiles need no DWARF, and releases strip it. For a debugger, use plain `go build`.
GOFLAGS  += -gcflags=all=-dwarf=false
export GOFLAGS
# As in releases. Only the race detector needs cgo.
export CGO_ENABLED ?= 0
GOTEST   := packaging/gotest.sh standard-verbose -count=1
VERSION  ?= $(shell packaging/version.sh)
LDFLAGS  := -X main.version=$(VERSION)

.PHONY: histories build release test-package web test-web test demo bench chaos chaos-short lint fuzz model soak clean tools

build:
	@packaging/page.sh
	go build -trimpath -ldflags "$(LDFLAGS)" -o bin/ ./cmd/...

# Programs, clients, .deb, .rpm and checksums in bin/release. ARCHS=amd64 makes fewer; VERSION=1.2.0 stands in for a tag.
release:
	packaging/release.sh

# Whether the program compiles and links for the other systems of a release; not optimised, which takes less time.
.PHONY: cross
cross:
	for to in darwin/arm64 windows/amd64 linux/arm64; do \
		CGO_ENABLED=0 GOOS=$${to%/*} GOARCH=$${to#*/} go build -gcflags='all=-N -l -dwarf=false' -ldflags '-s -w' -o bin/cross/$$to/ ./cmd/starling || exit; \
	done

# docs/install.md on fresh Debian hosts with systemd, and `go install`. It needs root.
DEBIAN_ROOT ?= bin/_debian
test-package:
	@packaging/need.sh git debootstrap systemd-nspawn:systemd-container ip:iproute2
	packaging/debian-root.sh $(DEBIAN_ROOT)
	STARLING_DEBIAN_ROOT=$(abspath $(DEBIAN_ROOT)) $(GOTEST) ./packaging -timeout 30m -skip TestCampaign

# Faults of hosts with systemd, and a restore from the backup: docs/contributing/testing.md. It needs root. HOST_FAULTS=0 plays each kind once.
HOST_FAULTS ?= 0
.PHONY: test-hosts test-hosts-short
test-hosts: build
	@packaging/need.sh debootstrap systemd-nspawn:systemd-container ip:iproute2 dnsmasq:dnsmasq-base
	packaging/debian-root.sh $(DEBIAN_ROOT)
	STARLING_DEBIAN_ROOT=$(abspath $(DEBIAN_ROOT)) $(GOTEST) ./packaging -timeout 0 -run TestCampaign \
		-campaign.bin $(CURDIR)/bin/starling -campaign.seed $(SEED) -campaign.faults $(HOST_FAULTS) -campaign.only '$(ONLY)'
test-hosts-short:
	$(MAKE) test-hosts SEED=1 ONLY='crash|power-cut|late-network|link-down|wrong-clock|full-disk|replaced'

# Images that buildah and Docker make of Debian's packages, deployed from docker-registry under load. It needs root.
IMAGES ?= bin/_images
.PHONY: test-images
test-images: tools
	@packaging/need.sh debootstrap buildah skopeo umoci runc psql:postgresql-client
	@for p in docker-registry:docker-registry docker:docker.io dockerd:docker.io containerd:containerd containerd-shim-runc-v2:containerd; do packaging/need.sh --unpack $$p || exit; done
	packaging/debian-root.sh $(DEBIAN_ROOT)
	PATH=$(CURDIR)/bin:$$PATH e2e/testdata/images/make.sh $(DEBIAN_ROOT) $(IMAGES)
	PATH=$(CURDIR)/bin:$$PATH STARLING_TEST_IMAGES=$(abspath $(IMAGES)) $(GOTEST) ./e2e -run TestRealImages -timeout 30m

# Containers and limits on an emulated machine with cgroups v2. VM_ARCH=amd64 chooses the other architecture.
VM_ARCH ?= arm64
.PHONY: test-vm
test-vm:
	@packaging/need.sh mmdebstrap cpio qemu-system-aarch64:qemu-system-arm qemu-system-x86_64:qemu-system-x86
	packaging/vm.sh $(VM_ARCH) 'TestContainer|TestReleasesHaveLimits|TestDriverConformance'

# The web page, which servers show under /ui; `make build` makes it too where npm is. Commit web/dist with its sources.
web:
	@packaging/need.sh npm
	@packaging/page.sh --must

# The page in a real Chromium against a real `starling dev`. SCREENSHOTS=docs/ui renews the pictures there.
test-web: tools
	@packaging/need.sh node:nodejs npm chromium
	@packaging/page.sh --must
	go build -trimpath -ldflags "$(LDFLAGS)" -o bin/ ./cmd/starling
	node --test --test-reporter=spec --test-concurrency=$(if $(STARLING_MEASURE),1,3) web/test/*.test.mjs

# The same, one file at a time and with the page's speed targets. It needs an idle computer.
.PHONY: bench-web
bench-web:
	STARLING_MEASURE=1 $(MAKE) test-web

# Clients for TypeScript and Python, generated as examples/clients/README.md says, against a real `starling dev`.
.PHONY: test-clients
test-clients: tools
	@packaging/need.sh node:nodejs npm curl java:default-jre-headless
	@/usr/bin/python3 -c 'import urllib3, six, certifi, dateutil' 2>/dev/null || packaging/need.sh python3-urllib3 python3-six python3-certifi python3-dateutil
	go build -trimpath -ldflags "$(LDFLAGS)" -o bin/ ./cmd/starling
	node --test --test-reporter=spec examples/clients/clients.test.mjs

# Real servers under each switch method: docs/contributing/switching-results.md. It needs root. ONLY=puma-proxy runs fewer cases.
.PHONY: test-switching
test-switching: build
	@packaging/need.sh gunicorn puma /usr/sbin/nginx:nginx-light node:nodejs redis-server setpriv:util-linux
	go -C bench/switching/testdata/programs build -o $(CURDIR)/bin/switching-programs .
	$(GOTEST) ./bench/switching -parallel 12 -timeout 30m -switching.bin $(CURDIR)/bin -switching.only '$(ONLY)'

# What CI runs of it: every server behind the proxy, one for each other method, and gRPC's interoperability cases.
.PHONY: test-switching-short
test-switching-short:
	$(MAKE) test-switching ONLY='-proxy-root$$$$|^(gunicorn-(proxy-user|sockets-user|unset-root)|redis-stop-first-root)$$$$'

# Traffic analysis with real servers behind HAProxy: docs/contributing/verdicts.md. VERDICTFLAGS adds or overrides flags.
.PHONY: verdicts verdicts-short
verdicts: tools build
	@packaging/need.sh gunicorn node:nodejs haproxy
	go -C bench/switching/testdata/programs build -o $(CURDIR)/bin/switching-programs .
	$(GOTEST) ./bench/verdicts -parallel $$((10 * $$(nproc))) -timeout 0 -binary $(CURDIR)/bin/starling -seed $(SEED) -only '$(ONLY)' $(VERDICTFLAGS)
# Only scenarios whose verdict does not depend on the host's speed.
verdicts-short:
	$(MAKE) verdicts SEED=1 ONLY='(same-probes|hotfix-busy|dropped-busy|crash-none)-node|(same-none|fix404-busy|404-busy)-gunicorn|(same-probes|hotfix-busy|5xx-busy)-grpc'

# Restores from MinIO after random changes, faults and the loss of all hosts: docs/contributing/testing.md. It needs root.
.PHONY: backups backups-short
backups: build
	@packaging/need.sh ip:iproute2 unshare:util-linux mount
	minio=$$(packaging/minio.sh) && $(GOTEST) ./bench/backups -parallel 8 -timeout 0 \
		-binary $(CURDIR)/bin/starling -minio "$$minio" -seed $(SEED) -seeds $(or $(SEEDS),48) -steps $(or $(STEPS),10)
backups-short:
	$(MAKE) backups SEED=1 SEEDS=4 STEPS=4

# Generated images under Starling and podman, and images like those of popular servers under load: docs/contributing/testing.md. Both need root.
.PHONY: test-imagediff test-imageapps
test-imagediff: tools build
	@packaging/need.sh podman runc crun slirp4netns gcc
	$(GOTEST) ./bench/imagediff -parallel 4 -timeout 30m -imagediff.bin $(CURDIR)/bin/starling -imagediff.seeds $(or $(SEEDS),8)
test-imageapps: build
	@packaging/need.sh runc slirp4netns
	$(GOTEST) ./bench/imageapps -parallel 7 -timeout 30m -imageapps.bin $(CURDIR)/bin/starling -imageapps.only '$(ONLY)'

# The Go API, flags and OpenAPI document against those of each release in packaging/previous: docs/contributing/testing.md.
.PHONY: compat
compat: build
	$(GOTEST) ./packaging/compat -bin $(realpath .)/bin

# The main job, end to end, on this computer.
demo: tools build
	bin/starling dev --regions 2 --servers 3 --machines 8 --once

# The test tiers: docs/contributing/testing.md. TESTFLAGS=-count=1 ignores cached results.
.PHONY: test-unit test-slow test-race test-behaviour test-all test-tools ci-tools prebuild check-skips generate
test-unit:
	packaging/test.sh unit $(TESTFLAGS)
test: tools
	packaging/test.sh default $(TESTFLAGS)
test-slow: test-tools h2spec
	rclone=$$(packaging/rclone.sh) && STARLING_TEST_RCLONE=$$rclone STARLING_TEST_H2SPEC=$(CURDIR)/bin/h2spec packaging/test.sh slow $(TESTFLAGS)
test-race: test-tools
	@packaging/need.sh gcc /usr/include/stdlib.h:libc6-dev
	STARLING_TEST_SAMPLE=$(if $(FULL),,1) packaging/test.sh race $(TESTFLAGS)

# The same scripts and app files on the last two releases and on this code. It needs root.
test-behaviour: tools build
	@packaging/need.sh runc ip:iproute2 curl jq python3 /usr/share/doc/busybox-static/copyright:busybox-static
	STARLING_TEST_BINARY=$(CURDIR)/bin/starling $(GOTEST) ./packaging/behaviour -timeout 30m -behaviour.run

# Every stage of .ci/run at full size, and those that it omits. It needs root, 16 GB of memory, 50 GB of disk and several hours.
test-all:
	packaging/stages.sh ci-tools lint compat cross test test-slow 'test-race FULL=1' test-behaviour demo test-switching verdicts backups test-imagediff test-imageapps \
		test-images test-web test-clients fuzz model soak histories wan wan-short cell-short 'cell MISSED=0' 'growth MISSED=0' day-short 'day MISSED=0' bench-update chaos test-hosts test-package test-vm

# Compiles what test-slow and test-race need.
prebuild:
	go test -vet=off -count=1 -timeout 0 ./packaging/released -run TestEveryReleaseBuilds
	packaging/test.sh race-build

# The last stage of packaging/stages.sh.
check-skips:
	@go run ./packaging/skips $$(ls -tr bin/results/*.json)

# Programs that some tests need. Without one, its tests are skipped.
OPTIONAL := || [ "$$(id -u)" -ne 0 ]
test-tools: tools
	@packaging/need.sh dbus-daemon zsh /usr/share/bash-completion/bash_completion:bash-completion runc crun slirp4netns ip:iproute2 \
		/sbin/mkfs.ext4:e2fsprogs /sbin/mkfs.xfs:xfsprogs openssl git-lfs ssh:openssh-client curl jq node:nodejs npm $(OPTIONAL)
	@for p in promtool:prometheus prometheus:prometheus caddy:caddy; do packaging/need.sh --unpack $$p $(OPTIONAL) || exit; done

# The HTTP/2 conformance suite, which test-slow runs against the proxy.
.PHONY: h2spec
h2spec:
	go -C tools build -ldflags='-s -w' -o ../bin/ github.com/summerwind/h2spec/cmd/h2spec

# Toolchains and servers that only a few tests need. CI installs them, so that those tests are not skipped.
ci-tools: test-tools
	@packaging/need.sh gcc /usr/include/stdlib.h:libc6-dev ruby cargo php:php-cli javac:default-jdk-headless mvn:maven haproxy
	@python3 -c 'import ensurepip' 2>/dev/null || packaging/need.sh python3-venv
	@ls /usr/lib/postgresql/*/bin/initdb >/dev/null 2>&1 || packaging/need.sh postgresql
	@packaging/need.sh /usr/bin/gunicorn:gunicorn /usr/lib/python3/dist-packages/psycopg2/__init__.py:python3-psycopg2

# aliases.go, after a change to the public API or to comments in pkg/starling.
generate:
	go test ./pkg/starling -run TestRootAliases -count=1 -update

# The series on which alerts are tested, from real faults.
.PHONY: recordings
recordings: tools build
	go test ./e2e -run TestRecordFaults -parallel 20 -count=1 -faults.record

# Every run of faults has another seed, which it prints; SEED=n repeats one.
SEED ?= $(shell date +%s)

# Recorded histories under faults, for as long as HISTORY says.
HISTORY ?= 10m
histories:
	go test ./process ./e2e -run TestHistories -v -timeout 0 -history.for=$(HISTORY) -history.seed=$(SEED)

# The main figures of docs/performance.md. It needs root.
bench: demo
	@packaging/need.sh ip:iproute2 zstd aria2c:aria2 opentracker haproxy
	@/usr/bin/python3 -c 'import libtorrent' 2>/dev/null || packaging/need.sh python3-libtorrent
	bin/starling-bench build --json
	bin/starling-bench swarm --json --compare aria2,libtorrent --rate 200
	bin/starling-bench swarm --json --compare aria2 --machines 40 --bytes 20MB --rate 10
	bin/starling-bench swarm --json --compare aria2 --machines 1 --bytes 1GB --baseline
	bin/starling-bench swarm --json --tcp --machines 1 --bytes 1GB
	bin/starling-bench swarm --json --tcp
	bin/starling-bench run bench/scenarios/global.hcl
	bin/starling-bench serve --json --switch proxy --compare haproxy$$(command -v traefik >/dev/null && echo ,traefik)
	bin/starling-bench serve --json
	bin/starling-bench fleet --json --machines 100000
	go test ./artifact -run - -bench ManySmallFiles -benchtime 2x
	bin/starling-bench chunk --json
	bin/starling-bench submit --json
	bin/starling-bench swarm --json --compare aria2,libtorrent
	bin/starling-bench swarm --json --compare aria2,libtorrent --rate 200 --tree "$$(go env GOROOT)"
	bin/starling-bench queue --json
	bin/starling-bench sim --json

# An empty cache refills 2 GB from an S3 server, against `rclone copy`: docs/backup.md.
.PHONY: bench-refill
bench-refill:
	rclone=$$(packaging/rclone.sh) && STARLING_TEST_RCLONE=$$rclone go test ./e2e -v -count=1 -timeout 30m -run TestRefillSpeed -refill.bytes 2000000000

# One changed line in large releases, beside rsync: docs/contributing/benchmarks.md. It needs root, and 50 GB of disk.
.PHONY: bench-update bench-update-short
# The Go app keeps its debug information, as in a plain go build.
UPDATE_APPS = --go-app cmd/starling --node-app bin/_node
bench-update: tools build
	@packaging/need.sh ip:iproute2 rsync npm javac:default-jdk-headless
	npm install --prefix bin/_node --silent --ignore-scripts express@4 ejs@3 pg@8 sequelize@6 date-fns@3 typescript@5
	bin/starling-bench update --shapes tree,file,node,go,large --node-app bin/_node
	GOFLAGS=-tags=hashicorpmetrics bin/starling-bench update --shapes go-relinked,jar,node-copied,large-copied $(UPDATE_APPS)
	GOFLAGS=-tags=hashicorpmetrics bin/starling-bench update --shapes go-relinked,jar,node-copied $(UPDATE_APPS) --push --machines 16 --rate 100
bench-update-short: tools build
	@packaging/need.sh ip:iproute2 rsync
	bin/starling-bench run bench/scenarios/update.hcl

# Processes, disks, links and clocks fail while deployments go on: docs/contributing/testing.md. It needs root.
chaos: tools build
	bin/starling-bench chaos --seed $(SEED)
chaos-short: tools build
	bin/starling-bench chaos --seed $(SEED) --duration 60s --json

# The exit code of a benchmark whose results are correct, but which misses a target. A wrong result gives 1.
MISSED ?= 3

# A whole cell of real agents on virtual time: docs/contributing/full-cell.md. The full run needs 16 GB of memory and 25 GB of disk.
.PHONY: cell cell-short
cell: build
	bin/starling-bench cell --missed-exit-code $(MISSED) --machines 1000 --steps update,rollback,power,partition,upgrade,idle,rack,relays,rotate,replace
cell-short: build
	bin/starling-bench cell --machines $(or $(MACHINES),150) --steps all --json

# Deployments while 5% of the nodes are broken: docs/load-testing.md. It needs root. The short run does not fail on latency.
# DAYFLAGS adds or overrides flags, such as --starling, --keep and --out.
.PHONY: day day-short
day: tools build
	bin/starling-bench load --seed $(SEED) --regions 10 --machines 100 --slots 5 --apps 300 --deployments 5000 --broken 5% \
		--concurrency $$((3 * $$(nproc))) --duration 8h --fault-time 1m --timeout 5m --missed-exit-code $(MISSED) $(DAYFLAGS)
day-short: tools build
	bin/starling-bench load --seed $(SEED) --regions 2 --machines 10 --apps 12 --deployments 60 --broken 5% \
		--fault-time 8s --json $(DAYFLAGS)
	@# No deployment can outwait these faults: a machine, a worker and a cache stay broken until the end.
	bin/starling-bench load --seed $(SEED) --regions 1 --machines 8 --apps 8 --deployments 20 --broken 25% \
		--fault-time 1h --rate 4 --json $(DAYFLAGS)

# Growth over 5,000 deployments: docs/contributing/benchmarks.md. It needs root. The short run checks only the outcomes.
.PHONY: growth growth-short
growth: tools build
	bin/starling-bench soak --missed-exit-code $(MISSED)
growth-short: tools build
	bin/starling-bench run bench/scenarios/soak.hcl

# Replication over emulated long links: docs/contributing/benchmarks.md. It needs root. The short run fails on wrong results, not on timing.
.PHONY: wan wan-short
wan: build
	@packaging/need.sh ip:iproute2
	bin/starling-bench run bench/scenarios/wan.hcl
wan-short: tools build
	@packaging/need.sh ip:iproute2
	bin/starling-bench wan --build --regions 3 --bytes 60MB --rtt 20ms --loss 0.01% --rate 100 --cut 2s --tcp=false --duration 5m --json

# vet, staticcheck and the page's type checker look at everything, packaging/lint-new.sh at what is new.
.PHONY: lint-page lint-code
lint: lint-page lint-code
lint-page:
	@packaging/need.sh npm /usr/bin/pyflakes3:pyflakes3 /usr/bin/mypy:mypy
	@packaging/page.sh --check
lint-code: # after lint-page, which installs its tools
	go vet ./...
	go -C tools build -ldflags='-s -w' -o ../bin/ honnef.co/go/tools/cmd/staticcheck github.com/golangci/golangci-lint/v2/cmd/golangci-lint
	GOGC=300 bin/staticcheck ./...
	GOGC=300 packaging/lint-new.sh

# A short run of every fuzz target; FUZZTIME=10000000x for a long one. Counted in runs: with a duration, Go before
# 1.27 at times fails a target when its time is over (go.dev/issue/75804).
FUZZTIME ?= 5000x
fuzz:
	packaging/fuzz.sh $(FUZZTIME)

# All that can become of three regions and a lost one, within bounds, and many schedules of their elections.
# Then many more seeds of a machine's decisions than make test plays.
model:
	STARLING_MODEL_STATES=1000000 go test ./raftfsm -run TestTakeoverModel -v -count=1 -timeout 0
	STARLING_SEEDS=500 go test ./server/control -run TestSuccession -v -count=1 -timeout 0
	go test ./agent/appstate -run TestRandomEvents -v -count=1 -timeout 0 -seeds 100000

# Schedules of the simulated control plane, from a seed of the clock on (FIRST=n: from there); any that fails is
# played again by go test ./bench/plane -run TestPlane -seed N.
SECONDS ?= 60
FIRST   ?= 0
soak:
	go test ./bench/plane -run TestPlane -v -count=1 -timeout 0 -soak $(SECONDS)s -first $(FIRST)

# git and bubblewrap are what builds need; installs them on Debian, or says how.
tools:
	@packaging/need.sh git bwrap:bubblewrap

clean:
	rm -rf bin .starling
