# Parts of the test tiers, and other checks. The top Makefile includes this file, so paths are relative to it.

# Containers and limits on an emulated machine with cgroups v2. VM_ARCH=amd64 chooses the other architecture.
VM_ARCH ?= arm64
test-vm: ## Test containers and limits on an emulated machine with cgroups v2
	@tools/need.sh mmdebstrap cpio qemu-system-aarch64:qemu-system-arm qemu-system-x86_64:qemu-system-x86
	checks/vm.sh $(VM_ARCH) 'TestContainer|TestReleasesHaveLimits|TestDriverConformance'

test-slow: test-slow-packages test-slow-e2e test-latency test-simulators ## Run the slow tier
test-slow-packages: test-tools h2spec ## Run the slow tests of packages, including those of containers
	rclone=$$(tools/rclone.sh) && STARLING_TEST_RCLONE=$$rclone STARLING_TEST_H2SPEC=$(CURDIR)/bin/h2spec checks/test.sh slow-packages $(TESTFLAGS)
test-slow-e2e: test-tools ## Run the slow tests of whole clusters
	rclone=$$(tools/rclone.sh) && traefik=$$(tools/traefik.sh) && \
		STARLING_TEST_RCLONE=$$rclone STARLING_TEST_TRAEFIK=$$traefik checks/test.sh slow-e2e $(TESTFLAGS)
test-latency: tools ## Run the slow tests that compare latencies, on a computer that is not overloaded
	checks/test.sh latency $(TESTFLAGS)
# Seeds fix their results, so those of unchanged code come from Go's cache, also in test-all.
test-simulators: ## Run the simulations of the slow tier
	checks/test.sh simulators $(if $(STARLING_TEST_RESULTS),,$(TESTFLAGS))
test-race: test-race-packages test-race-clusters ## Run tests under the race detector; FULL=1 runs more than a sample
test-race-packages: test-tools ## Run the tests of concurrent packages under the race detector
	@tools/need.sh gcc /usr/include/stdlib.h:libc6-dev
	checks/test.sh race-packages $(TESTFLAGS)
test-race-clusters: test-tools ## Run whole clusters under the race detector
	@tools/need.sh gcc /usr/include/stdlib.h:libc6-dev
	checks/test.sh race-clusters $(TESTFLAGS)

# The last stage of checks/stages.sh.
check-skips: ## Find tests that no stage has run
	@go run ./checks/skips $(if $(FULL),,-partial) $$(ls -tr bin/results/*.json)

lint-page: ## Check the web page's types, and that web/dist matches its sources
	@tools/need.sh npm /usr/bin/pyflakes3:pyflakes3 /usr/bin/mypy:mypy
	@web/build.sh --check
# It runs after lint-page, which installs its tools.
lint-code: ## Run vet, staticcheck, and the stricter linters on new files
	go -C tools build -ldflags='-s -w' -o ../bin/ github.com/golangci/golangci-lint/v2/cmd/golangci-lint
	GOGC=300 checks/lint.sh

# A short run of every fuzz target; FUZZTIME=10m for a long one.
FUZZTIME ?= 5000x
fuzz: ## Run every fuzz target; FUZZTIME=5000x sets the number of runs
	checks/fuzz.sh $(FUZZTIME)
fuzz-changed: ## Run the fuzz targets of the packages whose source differs from the last release
	FUZZ_SINCE=$(SINCE) checks/fuzz.sh $(FUZZTIME)

# All that can become of three regions and a lost one, within bounds, and many schedules of their elections.
# Then many more seeds of a machine's decisions than make test plays.
model: ## Explore takeovers, elections and a machine's decisions in depth
	STARLING_MODEL_STATES=1000000 go test ./raftfsm -run TestTakeoverModel -v -count=1 -timeout 0
	STARLING_SEEDS=500 go test ./server/control/election -run TestSuccession -v -count=1 -timeout 0
	go test ./agent/appstate -run TestRandomEvents -v -count=1 -timeout 0 -seeds 100000
