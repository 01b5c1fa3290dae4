# Packages, and comparisons with the previous release. The top Makefile includes this file, so paths are relative to it.

# The programs are not optimised, which takes less time.
cross: ## Check that the program compiles for the other systems of a release
	for to in darwin/arm64 windows/amd64 linux/arm64; do \
		CGO_ENABLED=0 GOOS=$${to%/*} GOARCH=$${to#*/} go build -gcflags='all=-N -l -dwarf=false' -ldflags '-s -w' -o bin/cross/$$to/ ./cmd/starling || exit; \
	done

# docs/install.md on fresh Debian hosts with systemd, and `go install`. It needs root.
# The hosts have this computer's release of Debian. Here and in test-hosts, DEBIAN=trixie chooses Debian 13.
DEBIAN_ROOT ?= bin/_debian$(DEBIAN:%=-%)
test-package: ## Follow the installation guide on fresh Debian hosts (root)
	@tools/need.sh git debootstrap systemd-nspawn:systemd-container ip:iproute2
	packaging/debian-root.sh $(DEBIAN_ROOT) $(DEBIAN)
	STARLING_DEBIAN_ROOT=$(abspath $(DEBIAN_ROOT)) $(GOTEST) ./packaging -timeout 30m -skip TestCampaign

# Faults of hosts with systemd, and a restore from the backup: docs/contributing/testing.md. It needs root. HOST_FAULTS=0 plays each kind once.
HOST_FAULTS ?= 0
test-hosts: build ## Inject faults into hosts with systemd, and restore a backup (root)
	@tools/need.sh debootstrap systemd-nspawn:systemd-container ip:iproute2 dnsmasq:dnsmasq-base
	packaging/debian-root.sh $(DEBIAN_ROOT) $(DEBIAN)
	STARLING_DEBIAN_ROOT=$(abspath $(DEBIAN_ROOT)) $(GOTEST) ./packaging -timeout 0 -run TestCampaign \
		-campaign.bin $(CURDIR)/bin/starling -campaign.seed $(SEED) -campaign.faults $(HOST_FAULTS) -campaign.only '$(ONLY)'
test-hosts-short: ## Run seven kinds of fault from test-hosts (root)
	$(MAKE) test-hosts SEED=1 ONLY='crash|power-cut|late-network|link-down|wrong-clock|full-disk|replaced'

# The Go API, flags and OpenAPI document against those of the previous release: docs/contributing/testing.md.
compat: build ## Compare the Go API, flags and OpenAPI document with the previous release
	$(GOTEST) ./packaging/compat -bin $(realpath .)/bin

test-behaviour: tools build ## Compare what apps and scripts see with the previous release (root)
	@tools/need.sh runc ip:iproute2 curl jq python3 /usr/share/doc/busybox-static/copyright:busybox-static
	STARLING_TEST_BINARY=$(CURDIR)/bin/starling $(GOTEST) ./packaging/behaviour -timeout 30m -behaviour.run
