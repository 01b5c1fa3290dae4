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
# Tests that repeat one scenario for many seeds run a sample, except with FULL=1.
export STARLING_TEST_SAMPLE := $(if $(FULL),,1)
GOTEST   := checks/gotest.sh standard-verbose -count=1
VERSION  ?= $(shell packaging/version.sh)
# The last release.
SINCE    ?= $(shell cut -d ' ' -f 1 packaging/previous)
LDFLAGS  := -X main.version=$(VERSION)

.PHONY: histories build release test-package web test-web test demo bench chaos chaos-short lint fuzz model soak clean tools

build: ## Build: Build the programs into bin/ (the default)
ifndef BUILT # by an earlier stage of CI: other stages are running the programs
	@web/build.sh
	go build -trimpath -ldflags "$(LDFLAGS)" -o bin/ ./cmd/...
endif

# Each rule ends with "## Group: description", and its group is one of these.
HELP_GROUPS := Build Check Integration Faults Benchmarks Prerequisites
.PHONY: help
help: ## Build: List the targets
	@for group in $(HELP_GROUPS); do \
		printf '\n%s\n' $$group; \
		sed -n "s/^\([a-z0-9-]*\):.* ## $$group: /\1 /p" Makefile | sort | while read -r target text; do printf '  %-22s%s\n' $$target "$$text"; done; \
	done

# ARCHS=amd64 makes fewer packages; VERSION=1.2.0 stands in for a tag.
release: ## Build: Pack programs, clients, .deb, .rpm and checksums into bin/release
	packaging/release.sh

# The programs are not optimised, which takes less time.
.PHONY: cross
cross: ## Build: Check that the program compiles for the other systems of a release
	for to in darwin/arm64 windows/amd64 linux/arm64; do \
		CGO_ENABLED=0 GOOS=$${to%/*} GOARCH=$${to#*/} go build -gcflags='all=-N -l -dwarf=false' -ldflags '-s -w' -o bin/cross/$$to/ ./cmd/starling || exit; \
	done

# docs/install.md on fresh Debian hosts with systemd, and `go install`. It needs root.
# The hosts have this computer's release of Debian. Here and in test-hosts, DEBIAN=trixie chooses Debian 13.
DEBIAN_ROOT ?= bin/_debian$(DEBIAN:%=-%)
test-package: ## Integration: Follow the installation guide on fresh Debian hosts (root)
	@tools/need.sh git debootstrap systemd-nspawn:systemd-container ip:iproute2
	packaging/debian-root.sh $(DEBIAN_ROOT) $(DEBIAN)
	STARLING_DEBIAN_ROOT=$(abspath $(DEBIAN_ROOT)) $(GOTEST) ./packaging -timeout 30m -skip TestCampaign

# Faults of hosts with systemd, and a restore from the backup: docs/contributing/testing.md. It needs root. HOST_FAULTS=0 plays each kind once.
HOST_FAULTS ?= 0
.PHONY: test-hosts test-hosts-short
test-hosts: build ## Faults: Inject faults into hosts with systemd, and restore a backup (root)
	@tools/need.sh debootstrap systemd-nspawn:systemd-container ip:iproute2 dnsmasq:dnsmasq-base
	packaging/debian-root.sh $(DEBIAN_ROOT) $(DEBIAN)
	STARLING_DEBIAN_ROOT=$(abspath $(DEBIAN_ROOT)) $(GOTEST) ./packaging -timeout 0 -run TestCampaign \
		-campaign.bin $(CURDIR)/bin/starling -campaign.seed $(SEED) -campaign.faults $(HOST_FAULTS) -campaign.only '$(ONLY)'
test-hosts-short: ## Faults: Run seven kinds of fault from test-hosts (root)
	$(MAKE) test-hosts SEED=1 ONLY='crash|power-cut|late-network|link-down|wrong-clock|full-disk|replaced'

# Images that buildah and Docker make of Debian's packages, deployed from docker-registry under load. It needs root.
IMAGES ?= bin/_images
.PHONY: test-images
test-images: tools ## Integration: Deploy images from buildah and Docker under load (root)
	@tools/need.sh debootstrap buildah skopeo umoci runc psql:postgresql-client
	@for p in docker-registry:docker-registry docker:docker.io dockerd:docker.io containerd:containerd containerd-shim-runc-v2:containerd; do tools/need.sh --unpack $$p || exit; done
	packaging/debian-root.sh $(DEBIAN_ROOT) $(DEBIAN)
	PATH=$(CURDIR)/bin:$$PATH e2e/testdata/images/make.sh $(DEBIAN_ROOT) $(IMAGES)
	PATH=$(CURDIR)/bin:$$PATH STARLING_TEST_IMAGES=$(abspath $(IMAGES)) $(GOTEST) ./e2e -run TestRealImages -timeout 30m

# Containers and limits on an emulated machine with cgroups v2. VM_ARCH=amd64 chooses the other architecture.
VM_ARCH ?= arm64
.PHONY: test-vm
test-vm: ## Integration: Test containers and limits on an emulated machine with cgroups v2
	@tools/need.sh mmdebstrap cpio qemu-system-aarch64:qemu-system-arm qemu-system-x86_64:qemu-system-x86
	checks/vm.sh $(VM_ARCH) 'TestContainer|TestReleasesHaveLimits|TestDriverConformance'

# The web page, which servers show under /ui; `make build` makes it too where npm is. Commit web/dist with its sources.
web: ## Build: Build the web page into web/dist
	@tools/need.sh npm
	@web/build.sh --must

# The page in a real Chromium against a real `starling dev`. SCREENSHOTS=docs/ui renews the pictures there.
test-web: tools build ## Integration: Test the web page in Chromium
	@tools/need.sh node:nodejs npm chromium python3 ruby javac:default-jdk-headless script:bsdutils
	@ls /usr/lib/postgresql/*/bin/initdb >/dev/null 2>&1 || tools/need.sh postgresql
	@web/build.sh --must
	node --test --test-reporter=spec --test-concurrency=$(if $(STARLING_MEASURE),1,3) web/test/*.test.mjs

.PHONY: bench-web
bench-web: ## Benchmarks: Run test-web with the page's speed targets, on an idle computer
	STARLING_MEASURE=1 $(MAKE) test-web

# Clients for TypeScript and Python, generated as examples/clients/README.md says, against a real `starling dev`.
.PHONY: test-clients
test-clients: tools build ## Integration: Test the generated TypeScript and Python clients
	@tools/need.sh node:nodejs npm curl java:default-jre-headless
	@/usr/bin/python3 -c 'import urllib3, six, certifi, dateutil' 2>/dev/null || tools/need.sh python3-urllib3 python3-six python3-certifi python3-dateutil
	node --test --test-reporter=spec examples/clients/clients.test.mjs

.PHONY: test-recipes
test-recipes: tools ## Integration: Deploy the apps of docs/recipes.md
	@tools/need.sh node:nodejs npm gunicorn django-admin:python3-django /usr/lib/python3/dist-packages/whitenoise/base.py:python3-whitenoise composer pass
	@/usr/bin/python3 -c 'import ensurepip' 2>/dev/null || tools/need.sh python3-venv
	@ls /etc/apache2/mods-available/php*.load >/dev/null 2>&1 || tools/need.sh libapache2-mod-php
	$(GOTEST) ./e2e -run TestRecipes -timeout 30m -recipes

# Vite, Next.js and Django apps behind Traefik, with visitors in Chromium. ONLY=vite runs one app.
.PHONY: test-assets
test-assets: tools build ## Integration: Check in Chromium that no resource fails while releases change
	@tools/need.sh node:nodejs npm chromium gunicorn django-admin:python3-django /usr/lib/python3/dist-packages/whitenoise/base.py:python3-whitenoise
	@/usr/bin/python3 -c 'import ensurepip' 2>/dev/null || tools/need.sh python3-venv
	@web/build.sh --must
	traefik=$$(tools/traefik.sh) && STARLING_TEST_TRAEFIK=$$traefik ONLY='$(ONLY)' node --test --test-reporter=spec e2e/assets/assets.test.mjs

# Real servers under each switch method: docs/contributing/switching-results.md. It needs root. ONLY=puma-proxy runs fewer cases.
.PHONY: test-switching
test-switching: build ## Integration: Switch real servers by each method (root)
	@tools/need.sh gunicorn puma /usr/sbin/nginx:nginx-light node:nodejs redis-server setpriv:util-linux
	go -C e2e/switching/testdata/programs build -o $(CURDIR)/bin/switching-programs .
	$(GOTEST) ./e2e/switching -parallel $$((3 * $$(nproc) + 1)) -timeout 30m -switching.bin $(CURDIR)/bin -switching.only '$(ONLY)'

# Its short version: every server behind the proxy, one for each other method, and gRPC's interoperability cases.
.PHONY: test-switching-short
test-switching-short: ## Integration: Run a sample of test-switching (root)
	$(MAKE) test-switching ONLY='-proxy-root$$$$|^(gunicorn-(proxy-user|sockets-user|unset-root)|redis-stop-first-root)$$$$'

# Traffic analysis with real servers behind HAProxy: docs/contributing/verdicts.md. VERDICTFLAGS adds or overrides flags.
.PHONY: verdicts verdicts-short
verdicts: tools build ## Integration: Test traffic analysis with real servers behind HAProxy
	@tools/need.sh gunicorn node:nodejs haproxy
	go -C e2e/switching/testdata/programs build -o $(CURDIR)/bin/switching-programs .
	$(GOTEST) ./e2e/verdicts -parallel $$((10 * $$(nproc))) -timeout 0 -binary $(CURDIR)/bin/starling -seed $(SEED) -only '$(ONLY)' $(VERDICTFLAGS)
verdicts-short: ## Integration: Run the verdicts that do not depend on the host's speed
	$(MAKE) verdicts SEED=1 ONLY='(same-probes|hotfix-busy|dropped-busy|crash-none)-node|(same-none|fix404-busy|404-busy)-gunicorn|(same-probes|hotfix-busy|5xx-busy)-grpc'

# Restores from MinIO after random changes, faults and the loss of all hosts: docs/contributing/testing.md. It needs root.
.PHONY: backups backups-short
backups: build ## Faults: Restore from MinIO after random changes and faults (root)
	@tools/need.sh ip:iproute2 unshare:util-linux mount
	minio=$$(tools/minio.sh) && $(GOTEST) ./e2e/backups -parallel 8 -timeout 0 \
		-binary $(CURDIR)/bin/starling -minio "$$minio" -seed $(SEED) -seeds $(or $(SEEDS),48) -steps $(or $(STEPS),10)
backups-short: ## Faults: Run four short seeds of backups (root)
	$(MAKE) backups SEED=1 SEEDS=4 STEPS=4

# Generated images under Starling and podman, and images like those of popular servers under load: docs/contributing/testing.md. Both need root.
.PHONY: test-imagediff test-imageapps
test-imagediff: tools build ## Integration: Compare generated images under Starling and podman (root)
	@tools/need.sh podman runc crun slirp4netns gcc
	$(GOTEST) ./e2e/imagediff -parallel 4 -timeout 30m -imagediff.bin $(CURDIR)/bin/starling -imagediff.seeds $(or $(SEEDS),8)
.PHONY: test-dockerfiles
test-dockerfiles: test-tools buildkit ## Integration: Build Dockerfiles with BuildKit and two versions of buildah, as root and as another user; FULL=1 runs more than a sample (root)
	@tools/need.sh buildah runc crun newuidmap:uidmap /usr/share/doc/busybox-static/copyright:busybox-static
	checks/test-dockerfiles.sh
test-imageapps: build ## Integration: Run images like those of popular servers under load (root)
	@tools/need.sh runc slirp4netns
	$(GOTEST) ./e2e/imageapps -parallel 7 -timeout 30m -imageapps.bin $(CURDIR)/bin/starling -imageapps.only '$(ONLY)'

# The Go API, flags and OpenAPI document against those of the previous release: docs/contributing/testing.md.
.PHONY: compat
compat: build ## Check: Compare the Go API, flags and OpenAPI document with the previous release
	$(GOTEST) ./packaging/compat -bin $(realpath .)/bin

demo: tools build ## Build: Deploy an app to a whole cluster on this computer
	bin/starling dev --regions 2 --servers 3 --machines 8 --once

.PHONY: demo-installed
demo-installed: tools build ## Integration: Run the demo's built-in app, as an installed binary does
	cd / && $(CURDIR)/bin/starling dev --regions 1 --machines 2 --once

# The test tiers: docs/contributing/testing.md. TESTFLAGS=-count=1 ignores cached results.
.PHONY: test-unit test-slow test-slow-packages test-slow-e2e test-latency test-simulators test-race test-race-packages test-race-clusters
.PHONY: test-behaviour test-all test-tools ci-tools check-skips generate
test-unit: ## Check: Run the unit tier, while you work
	checks/test.sh unit $(TESTFLAGS)
test: tools ## Check: Run the default tier, before you commit
	checks/test.sh default $(TESTFLAGS)
test-slow: test-slow-packages test-slow-e2e test-latency test-simulators ## Check: Run the slow tier
test-slow-packages: test-tools h2spec ## Check: Run the slow tests of packages, including those of containers
	rclone=$$(tools/rclone.sh) && STARLING_TEST_RCLONE=$$rclone STARLING_TEST_H2SPEC=$(CURDIR)/bin/h2spec checks/test.sh slow-packages $(TESTFLAGS)
test-slow-e2e: test-tools ## Check: Run the slow tests of whole clusters
	rclone=$$(tools/rclone.sh) && traefik=$$(tools/traefik.sh) && \
		STARLING_TEST_RCLONE=$$rclone STARLING_TEST_TRAEFIK=$$traefik checks/test.sh slow-e2e $(TESTFLAGS)
test-latency: tools ## Check: Run the slow tests that compare latencies, on a computer that is not overloaded
	checks/test.sh latency $(TESTFLAGS)
# Seeds fix their results, so those of unchanged code come from Go's cache, also in test-all.
test-simulators: ## Check: Run the simulations of the slow tier
	checks/test.sh simulators $(if $(STARLING_TEST_RESULTS),,$(TESTFLAGS))
test-race: test-race-packages test-race-clusters ## Check: Run tests under the race detector; FULL=1 runs more than a sample
test-race-packages: test-tools ## Check: Run the tests of concurrent packages under the race detector
	@tools/need.sh gcc /usr/include/stdlib.h:libc6-dev
	checks/test.sh race-packages $(TESTFLAGS)
test-race-clusters: test-tools ## Check: Run whole clusters under the race detector
	@tools/need.sh gcc /usr/include/stdlib.h:libc6-dev
	checks/test.sh race-clusters $(TESTFLAGS)

test-behaviour: tools build ## Check: Compare what apps and scripts see with the previous release (root)
	@tools/need.sh runc ip:iproute2 curl jq python3 /usr/share/doc/busybox-static/copyright:busybox-static
	STARLING_TEST_BINARY=$(CURDIR)/bin/starling $(GOTEST) ./packaging/behaviour -timeout 30m -behaviour.run

# Every stage of .ci/run at full size, and those that it omits. It needs root, 16 GB of memory, 50 GB of disk and several hours.
test-all: ## Check: Run every stage of CI at full size, and those that it omits (root, hours)
	FULL=1 checks/stages.sh ci-tools lint build compat cross test test-slow-packages test-slow-e2e test-latency test-simulators test-race-packages test-race-clusters \
		test-behaviour demo demo-installed test-switching verdicts backups test-dockerfiles test-imagediff test-imageapps test-images test-web test-clients test-recipes test-assets \
		fuzz mutants model soak histories wan wan-short cell-short cell growth day-short day serving bench-update chaos test-hosts test-package test-vm

# The last stage of checks/stages.sh.
check-skips: ## Check: Find tests that no stage has run
	@go run ./checks/skips $(if $(FULL),,-partial) $$(ls -tr bin/results/*.json)

# Programs that some tests need. Without one, its tests are skipped.
OPTIONAL := || [ "$$(id -u)" -ne 0 ]
test-tools: tools ## Prerequisites: Install the programs that some tests need
	@tools/need.sh dbus-daemon zsh /usr/share/bash-completion/bash_completion:bash-completion runc crun slirp4netns ip:iproute2 \
		/sbin/mkfs.ext4:e2fsprogs /sbin/mkfs.xfs:xfsprogs openssl git-lfs ssh:openssh-client curl jq node:nodejs npm $(OPTIONAL)
	@for p in promtool:prometheus prometheus:prometheus caddy:caddy; do tools/need.sh --unpack $$p $(OPTIONAL) || exit; done

# It has its own module, so that its dependencies do not change those of the linters.
.PHONY: buildkit
buildkit: ## Prerequisites: Build BuildKit into bin/buildkit/bin
	go -C tools/buildkit build -o ../../bin/buildkit/bin/ \
		-ldflags="-s -w -X github.com/moby/buildkit/version.Version=$$(go -C tools/buildkit list -m -f '{{.Version}}' github.com/moby/buildkit)" tool

# The HTTP/2 conformance suite, which test-slow runs against the proxy.
.PHONY: h2spec
h2spec: ## Prerequisites: Build the HTTP/2 conformance suite
	go -C tools build -ldflags='-s -w' -o ../bin/ github.com/summerwind/h2spec/cmd/h2spec

# Toolchains and servers that only a few tests need. CI installs them, so that those tests are not skipped.
ci-tools: test-tools ## Prerequisites: Install test-tools, and the toolchains and servers that a few tests need
	@tools/need.sh gcc /usr/include/stdlib.h:libc6-dev ruby cargo php:php-cli javac:default-jdk-headless mvn:maven haproxy pebble
	@python3 -c 'import ensurepip' 2>/dev/null || tools/need.sh python3-venv
	@ls /usr/lib/postgresql/*/bin/initdb >/dev/null 2>&1 || tools/need.sh postgresql
	@tools/need.sh /usr/bin/gunicorn:gunicorn /usr/lib/python3/dist-packages/psycopg2/__init__.py:python3-psycopg2

generate: ## Build: Update docs/commands.md from the commands' help
	go test ./cmd/cli -run TestCommandReference -count=1 -update

.PHONY: recordings
recordings: tools build ## Build: Record the series on which alerts are tested, from real faults
	go test ./e2e -run TestRecordFaults -parallel 20 -count=1 -faults.record

# Every run of faults has another seed, which it prints; SEED=n repeats one.
SEED ?= $(shell date +%s)

HISTORY ?= 10m
histories: ## Faults: Record and check histories under faults; HISTORY=10m sets the duration
	go test ./node ./e2e -run TestHistories -v -timeout 0 -history.for=$(HISTORY) -history.seed=$(SEED)

# It needs root, an idle computer, 60 GB of disk and over an hour. KRAKEN names a built checkout of Kraken: docs/contributing/benchmarks.md.
bench: tools build buildkit ## Benchmarks: Measure, and write the figures of README.md and docs/performance.md (root)
	@tools/need.sh ip:iproute2 jq openssl rsync npm javac:default-jdk-headless haproxy /usr/sbin/nginx:nginx-light buildah podman runc slirp4netns \
		/usr/share/doc/busybox-static/copyright:busybox-static
	@tools/need.sh --unpack docker-registry:docker-registry
	KRAKEN=$(KRAKEN) bench/figures/measure.sh bin/figures
	go test ./bench -run TestPagesHaveTheRecordedFigures -count=1 -figures $(CURDIR)/bin/figures

# An empty cache refills 2 GB from an S3 server, against `rclone copy`: docs/backup.md.
.PHONY: bench-refill
bench-refill: ## Benchmarks: Refill an empty cache from S3, beside rclone
	rclone=$$(tools/rclone.sh) && STARLING_TEST_RCLONE=$$rclone go test ./e2e -v -count=1 -timeout 30m -run TestRefillSpeed -refill.bytes 2000000000

# One changed line in large releases, beside rsync: docs/contributing/benchmarks.md. It needs root, and 50 GB of disk.
.PHONY: bench-update bench-update-short
# The Go app keeps its debug information, as in a plain go build.
UPDATE_APPS = --go-app cmd/starling --node-app bin/_node
bench-update: tools build ## Benchmarks: Deploy one changed line in large releases, beside rsync (root)
	@tools/need.sh ip:iproute2 rsync npm javac:default-jdk-headless
	npm install --prefix bin/_node --silent --ignore-scripts express@4 ejs@3 pg@8 sequelize@6 date-fns@3 typescript@5
	bin/starling-bench update --shapes tree,file,node,go,large --node-app bin/_node
	GOFLAGS=-tags=hashicorpmetrics bin/starling-bench update --shapes go-relinked,jar,node-copied,large-copied $(UPDATE_APPS)
	GOFLAGS=-tags=hashicorpmetrics bin/starling-bench update --shapes go-relinked,jar,node-copied $(UPDATE_APPS) --push --machines 16 --rate 100
bench-update-short: tools build ## Benchmarks: Run a small scenario of bench-update (root)
	@tools/need.sh ip:iproute2 rsync
	bin/starling-bench run bench/scenarios/update.hcl

# Processes, disks, links and clocks fail while deployments go on: docs/contributing/testing.md. It needs root.
chaos: tools build ## Faults: Fail processes, disks, links and clocks during deployments (root)
	bin/starling-bench chaos --seed $(SEED)
chaos-short: tools build ## Faults: Run chaos for 60 s (root)
	bin/starling-bench chaos --seed $(SEED) --duration 60s --json

# The exit code of a benchmark whose results are correct, but which misses a target. A wrong result gives 1.
MISSED ?= 3

# A whole cell of real agents on virtual time: docs/contributing/full-cell.md. The full run needs 16 GB of memory and 25 GB of disk.
.PHONY: cell cell-short
cell: build ## Benchmarks: Run a cell of 250 real agents on virtual time; MACHINES=n changes that
	bin/starling-bench cell --missed-exit-code $(MISSED) --machines $(or $(MACHINES),250) --steps update,rollback,power,partition,upgrade,idle,rack,relays,rotate,replace
cell-short: build ## Benchmarks: Run a cell of 150 agents; MACHINES=n changes that
	bin/starling-bench cell --machines $(or $(MACHINES),150) --steps all --json

# Deployments while 5% of the nodes are broken: docs/load-testing.md. It needs root. The short run does not fail on latency.
# DAYFLAGS adds or overrides flags, such as --starling, --keep and --out.
.PHONY: day day-short
day: tools build ## Faults: Run 5,000 deployments while 5% of the nodes are broken (root, over an hour)
	bin/starling-bench load --seed $(SEED) --regions 3 --machines 25 --apps 300 --serving-share 10% --deployments 5000 --broken 5% \
		--concurrency 16 --duration 90m --fault-time 1m --timeout 5m --missed-exit-code $(MISSED) $(DAYFLAGS)
day-short: tools build ## Faults: Run day with 80 deployments (root)
	bin/starling-bench load --seed $(SEED) --regions 2 --machines 10 --apps 12 --deployments 60 --broken 5% \
		--fault-time 8s --json $(DAYFLAGS)
	@# No deployment can outwait these faults: a machine, a worker and a cache stay broken until the end.
	bin/starling-bench load --seed $(SEED) --regions 1 --machines 8 --apps 8 --deployments 20 --broken 25% \
		--fault-time 1h --rate 4 --json $(DAYFLAGS)

# Apps with visitors on machines that keep changing: docs/load-testing.md. It needs root. SERVINGFLAGS adds or overrides flags.
.PHONY: serving serving-short
serving: tools build ## Faults: Run 500 deployments with visitors while machines reboot, join and are drained, and leaders die (root)
	bin/starling-bench load --serving --churn 5% --seed $(SEED) --regions 1 --machines 6 --apps 21 --deployments 500 \
		--election-interval 1m --min-requests 50000 --min-shipped 150 --missed-exit-code $(MISSED) --json $(SERVINGFLAGS)
serving-short: tools build ## Faults: Run serving with four apps (root)
	bin/starling-bench load --serving --churn 10% --seed 1 --regions 1 --machines 4 --apps 4 --deployments 7 \
		--start-time 2s --balancer-delay 1s --fault-time 6s --request-rate 100 --crash-interval 0 \
		--min-requests 1000 --min-shipped 1 --json $(SERVINGFLAGS)

# Growth over 5,000 deployments: docs/contributing/benchmarks.md. It needs root. The short run checks only the outcomes.
.PHONY: growth growth-short
growth: tools build ## Benchmarks: Measure growth over 5,000 deployments (root)
	bin/starling-bench soak --fill-artifacts --missed-exit-code $(MISSED)
growth-short: tools build ## Benchmarks: Run a small scenario of growth, and check only the outcomes (root)
	bin/starling-bench run bench/scenarios/soak.hcl

# Replication over emulated long links: docs/contributing/benchmarks.md. It needs root. The short run fails on wrong results, not on timing.
.PHONY: wan wan-short
wan: build ## Benchmarks: Measure replication over emulated long links (root)
	@tools/need.sh ip:iproute2
	bin/starling-bench run bench/scenarios/wan.hcl
wan-short: tools build ## Benchmarks: Check the results of a small replication, but not its timing (root)
	@tools/need.sh ip:iproute2 openssl
	bin/starling-bench wan --build --update --regions 3 --bytes 60MB --rtt 20ms --loss 0.01% --rate 100 --cut 2s --tcp=false --duration 5m --json

.PHONY: lint-page lint-code
lint: lint-page lint-code ## Check: Run lint-page and lint-code
lint-page: ## Check: Check the web page's types, and that web/dist matches its sources
	@tools/need.sh npm /usr/bin/pyflakes3:pyflakes3 /usr/bin/mypy:mypy
	@web/build.sh --check
# It runs after lint-page, which installs its tools.
lint-code: ## Check: Run vet, staticcheck, and the stricter linters on new files
	go -C tools build -ldflags='-s -w' -o ../bin/ github.com/golangci/golangci-lint/v2/cmd/golangci-lint
	GOGC=300 checks/lint.sh

# A short run of every fuzz target; FUZZTIME=10m for a long one.
FUZZTIME ?= 5000x
fuzz: ## Faults: Run every fuzz target; FUZZTIME=5000x sets the number of runs
	checks/fuzz.sh $(FUZZTIME)
.PHONY: fuzz-changed
fuzz-changed: ## Faults: Run the fuzz targets of the packages whose source differs from the last release
	FUZZ_SINCE=$(SINCE) checks/fuzz.sh $(FUZZTIME)

# Mutation testing: docs/contributing/testing.md. ONLY names files or folders, and MUTANTFLAGS adds flags.
.PHONY: mutants
mutants: tools ## Check: Find wrong rules that no test notices, in the lines changed since the last release
	go run ./checks/mutants -since $(SINCE) $(MUTANTFLAGS) $(or $(ONLY),':!bench' ':!e2e' ':!packaging' ':!internal/test*')

# All that can become of three regions and a lost one, within bounds, and many schedules of their elections.
# Then many more seeds of a machine's decisions than make test plays.
model: ## Faults: Explore takeovers, elections and a machine's decisions in depth
	STARLING_MODEL_STATES=1000000 go test ./raftfsm -run TestTakeoverModel -v -count=1 -timeout 0
	STARLING_SEEDS=500 go test ./server/control -run TestSuccession -v -count=1 -timeout 0
	go test ./agent/appstate -run TestRandomEvents -v -count=1 -timeout 0 -seeds 100000

# Schedules of the simulated control plane, from a seed of the clock on (FIRST=n: from there); any that fails is
# played again by go test ./bench/sim/controlsim -run TestPlane -seed N.
SECONDS ?= 60
FIRST   ?= 0
soak: ## Faults: Simulate the control plane with new seeds; SECONDS=60 sets the duration
	go test ./bench/sim/controlsim -run TestPlane -v -count=1 -timeout 0 -soak $(SECONDS)s -first $(FIRST)

# git and bubblewrap are what builds need; installs them on Debian, or says how.
tools: ## Prerequisites: Install git and bubblewrap, which builds need
	@tools/need.sh git bwrap:bubblewrap

clean: ## Build: Remove bin/ and .starling/
	rm -rf bin .starling
