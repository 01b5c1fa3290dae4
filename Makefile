# The targets that a contributor needs every day. The others are in the rules.mk of their folders: `make help-all`.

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
# Every run of faults has another seed, which it prints; SEED=n repeats one.
SEED     ?= $(shell date +%s)

build: ## Build the programs into bin/ (the default)
ifndef BUILT # by an earlier stage of CI: other stages are running the programs
	@web/build.sh
	go build -trimpath -ldflags "$(LDFLAGS)" -o bin/ ./cmd/...
endif

demo: tools build ## Deploy an app to a whole cluster on this computer
	bin/starling dev --regions 2 --servers 3 --machines 8 --once

# The test tiers: docs/contributing/testing.md. TESTFLAGS=-count=1 ignores cached results.
test-unit: ## Run the unit tier, while you work
	checks/test.sh unit $(TESTFLAGS)

test: tools ## Run the default tier, before you commit
	checks/test.sh default $(TESTFLAGS)

# Every stage of .ci/run at full size, and those that it omits. It needs root, 24 GB of memory, 50 GB of disk and several hours.
test-all: ## Run every stage of CI at full size, and those that it omits (root, hours)
	FULL=1 checks/stages.sh ci-tools lint build compat cross test test-slow-packages test-slow-e2e test-latency test-simulators test-race-packages test-race-clusters \
		test-behaviour demo demo-installed test-switching verdicts backups test-dockerfiles test-imagediff test-imageapps test-images test-web test-clients test-recipes test-assets \
		fuzz mutants model simulate histories wan wan-short cell-short cell soak day-short day serving bench-update chaos test-hosts test-package test-vm

lint: lint-page lint-code ## Run the linters and type checkers

# Mutation testing: docs/contributing/testing.md. ONLY names files or folders, and MUTANTFLAGS adds flags.
mutants: tools ## Find wrong rules that no test notices, in the lines changed since the last release
	go run ./checks/mutants -since $(SINCE) $(MUTANTFLAGS) $(or $(ONLY),':!bench' ':!checks' ':!e2e' ':!packaging' ':!internal/test*')

generate: ## Update docs/commands.md from the commands' help
	go test ./cmd/cli -run TestCommandReference -count=1 -update

# The web page, which servers show under /ui; `make build` makes it too where npm is. Commit web/dist with its sources.
web: ## Build the web page into web/dist
	@tools/need.sh npm
	@web/build.sh --must

# It needs root, an idle computer, 60 GB of disk and over an hour. KRAKEN names a built checkout of Kraken: docs/contributing/benchmarks.md.
bench: tools build buildkit ## Measure, and write the figures of README.md and docs/performance.md (root)
	@tools/need.sh ip:iproute2 jq openssl rsync npm javac:default-jdk-headless haproxy /usr/sbin/nginx:nginx-light buildah podman runc slirp4netns \
		/usr/share/doc/busybox-static/copyright:busybox-static
	@tools/need.sh --unpack docker-registry:docker-registry
	KRAKEN=$(KRAKEN) bench/figures/measure.sh bin/figures
	go test ./bench -run TestPagesHaveTheRecordedFigures -count=1 -figures $(CURDIR)/bin/figures

# ARCHS=amd64 makes fewer packages; VERSION=1.2.0 stands in for a tag.
release: ## Pack programs, clients, .deb, .rpm and checksums into bin/release
	packaging/release.sh

clean: ## Remove bin/ and .starling/
	rm -rf bin .starling

# Each rule ends with "## description". None makes a file of its name.
RULES := $(wildcard */rules.mk)
HELP  := awk -F ':.* \#\# ' 'FNR == 1 { print "\n" FILENAME } /^[a-z0-9-]+:.* \#\# / { printf "  %-22s%s\n", $$1, $$2 }'
.PHONY: $(shell sed -n 's/^\([a-z0-9-]*\):.* [\#][\#] .*/\1/p' Makefile $(RULES))

help: ## List these targets
	@$(HELP) Makefile

help-all: ## List all targets
	@$(HELP) Makefile $(RULES)

include $(RULES)
