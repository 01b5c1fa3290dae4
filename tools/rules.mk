# Programs that builds and tests need. The top Makefile includes this file, so paths are relative to it.

# Programs that some tests need. Without one, its tests are skipped.
OPTIONAL := || [ "$$(id -u)" -ne 0 ]
test-tools: tools ## Install the programs that some tests need
	@tools/need.sh dbus-daemon zsh /usr/share/bash-completion/bash_completion:bash-completion runc crun slirp4netns ip:iproute2 \
		/sbin/mkfs.ext4:e2fsprogs /sbin/mkfs.xfs:xfsprogs openssl git-lfs ssh:openssh-client curl jq node:nodejs npm $(OPTIONAL)
	@for p in promtool:prometheus prometheus:prometheus caddy:caddy; do tools/need.sh --unpack $$p $(OPTIONAL) || exit; done

# It has its own module, so that its dependencies do not change those of the linters.
buildkit: ## Build BuildKit into bin/buildkit/bin
	go -C tools/buildkit build -o ../../bin/buildkit/bin/ \
		-ldflags="-s -w -X github.com/moby/buildkit/version.Version=$$(go -C tools/buildkit list -m -f '{{.Version}}' github.com/moby/buildkit)" tool

# The HTTP/2 conformance suite, which test-slow runs against the proxy.
h2spec: ## Build the HTTP/2 conformance suite
	go -C tools build -ldflags='-s -w' -o ../bin/ github.com/summerwind/h2spec/cmd/h2spec

# Toolchains and servers that only a few tests need. CI installs them, so that those tests are not skipped.
ci-tools: test-tools ## Install test-tools, and the toolchains and servers that a few tests need
	@tools/need.sh gcc /usr/include/stdlib.h:libc6-dev ruby cargo php:php-cli javac:default-jdk-headless mvn:maven haproxy pebble
	@python3 -c 'import ensurepip' 2>/dev/null || tools/need.sh python3-venv
	@ls /usr/lib/postgresql/*/bin/initdb >/dev/null 2>&1 || tools/need.sh postgresql
	@tools/need.sh /usr/bin/gunicorn:gunicorn /usr/lib/python3/dist-packages/psycopg2/__init__.py:python3-psycopg2

# git and bubblewrap are what builds need; installs them on Debian, or says how.
tools: ## Install git and bubblewrap, which builds need
	@tools/need.sh git bwrap:bubblewrap
