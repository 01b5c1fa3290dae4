# Whole clusters with other real programs. The top Makefile includes this file, so paths are relative to it.

# Images that buildah and Docker make of Debian's packages, deployed from docker-registry under load. It needs root.
IMAGES ?= bin/_images
test-images: tools ## Deploy images from buildah and Docker under load (root)
	@tools/need.sh debootstrap buildah skopeo umoci runc psql:postgresql-client
	@for p in docker-registry:docker-registry docker:docker.io dockerd:docker.io containerd:containerd containerd-shim-runc-v2:containerd; do tools/need.sh --unpack $$p || exit; done
	packaging/debian-root.sh $(DEBIAN_ROOT) $(DEBIAN)
	PATH=$(CURDIR)/bin:$$PATH e2e/testdata/images/make.sh $(DEBIAN_ROOT) $(IMAGES)
	PATH=$(CURDIR)/bin:$$PATH STARLING_TEST_IMAGES=$(abspath $(IMAGES)) $(GOTEST) ./e2e -run TestRealImages -timeout 30m

# Clients for TypeScript and Python, generated as examples/clients/README.md says, against a real `starling dev`.
test-clients: tools build ## Test the generated TypeScript and Python clients
	@tools/need.sh node:nodejs npm curl java:default-jre-headless
	@/usr/bin/python3 -c 'import urllib3, six, certifi, dateutil' 2>/dev/null || tools/need.sh python3-urllib3 python3-six python3-certifi python3-dateutil
	node --test --test-reporter=spec examples/clients/clients.test.mjs

test-recipes: tools ## Deploy the apps of docs/recipes.md
	@tools/need.sh node:nodejs npm gunicorn django-admin:python3-django /usr/lib/python3/dist-packages/whitenoise/base.py:python3-whitenoise composer pass
	@/usr/bin/python3 -c 'import ensurepip' 2>/dev/null || tools/need.sh python3-venv
	@ls /etc/apache2/mods-available/php*.load >/dev/null 2>&1 || tools/need.sh libapache2-mod-php
	$(GOTEST) ./e2e -run TestRecipes -timeout 30m -recipes

# Vite, Next.js and Django apps behind Traefik, with visitors in Chromium. ONLY=vite runs one app.
test-assets: tools build ## Check in Chromium that no resource fails while releases change
	@tools/need.sh node:nodejs npm chromium gunicorn django-admin:python3-django /usr/lib/python3/dist-packages/whitenoise/base.py:python3-whitenoise
	@/usr/bin/python3 -c 'import ensurepip' 2>/dev/null || tools/need.sh python3-venv
	@web/build.sh --must
	traefik=$$(tools/traefik.sh) && STARLING_TEST_TRAEFIK=$$traefik ONLY='$(ONLY)' node --test --test-reporter=spec e2e/assets/assets.test.mjs

# Real servers under each switch method: docs/contributing/switching-results.md. It needs root. ONLY=puma-proxy runs fewer cases.
test-switching: build ## Switch real servers by each method (root)
	@tools/need.sh gunicorn puma /usr/sbin/nginx:nginx-light node:nodejs redis-server setpriv:util-linux
	go -C e2e/switching/testdata/programs build -o $(CURDIR)/bin/switching-programs .
	$(GOTEST) ./e2e/switching -parallel $$((3 * $$(nproc) + 1)) -timeout 30m -switching.bin $(CURDIR)/bin -switching.only '$(ONLY)'

# Its short version: every server behind the proxy, one for each other method, and gRPC's interoperability cases.
test-switching-short: ## Run a sample of test-switching (root)
	$(MAKE) test-switching ONLY='-proxy-root$$$$|^(gunicorn-(proxy-user|sockets-user|unset-root)|redis-stop-first-root)$$$$'

# Traffic analysis with real servers behind HAProxy: docs/contributing/verdicts.md. VERDICTFLAGS adds or overrides flags.
verdicts: tools build ## Test traffic analysis with real servers behind HAProxy
	@tools/need.sh gunicorn node:nodejs haproxy
	go -C e2e/switching/testdata/programs build -o $(CURDIR)/bin/switching-programs .
	$(GOTEST) ./e2e/verdicts -parallel $$((10 * $$(nproc))) -timeout 0 -binary $(CURDIR)/bin/starling -seed $(SEED) -only '$(ONLY)' $(VERDICTFLAGS)
verdicts-short: ## Run the verdicts that do not depend on the host's speed
	$(MAKE) verdicts SEED=1 ONLY='(same-probes|hotfix-busy|dropped-busy|crash-none)-node|(same-none|fix404-busy|404-busy)-gunicorn|(same-probes|hotfix-busy|5xx-busy)-grpc'

# Restores from MinIO after random changes, faults and the loss of all hosts: docs/contributing/testing.md. It needs root.
backups: build ## Restore from MinIO after random changes and faults (root)
	@tools/need.sh ip:iproute2 unshare:util-linux mount
	minio=$$(tools/minio.sh) && $(GOTEST) ./e2e/backups -parallel 8 -timeout 0 \
		-binary $(CURDIR)/bin/starling -minio "$$minio" -seed $(SEED) -seeds $(or $(SEEDS),48) -steps $(or $(STEPS),10)
backups-short: ## Run four short seeds of backups (root)
	$(MAKE) backups SEED=1 SEEDS=4 STEPS=4

# Generated images under Starling and podman, and images like those of popular servers under load: docs/contributing/testing.md. Both need root.
test-imagediff: tools build ## Compare generated images under Starling and podman (root)
	@tools/need.sh podman runc crun slirp4netns gcc
	$(GOTEST) ./e2e/imagediff -parallel 4 -timeout 30m -imagediff.bin $(CURDIR)/bin/starling -imagediff.seeds $(or $(SEEDS),8)

test-dockerfiles: test-tools buildkit ## Build Dockerfiles with BuildKit and two versions of buildah, as root and as another user; FULL=1 runs more than a sample (root)
	@tools/need.sh buildah runc crun newuidmap:uidmap /usr/share/doc/busybox-static/copyright:busybox-static
	checks/test-dockerfiles.sh

test-imageapps: build ## Run images like those of popular servers under load (root)
	@tools/need.sh runc slirp4netns
	$(GOTEST) ./e2e/imageapps -parallel 7 -timeout 30m -imageapps.bin $(CURDIR)/bin/starling -imageapps.only '$(ONLY)'

demo-installed: tools build ## Run the demo's built-in app, as an installed binary does
	cd / && $(CURDIR)/bin/starling dev --regions 1 --machines 2 --once

recordings: tools build ## Record the series on which alerts are tested, from real faults
	go test ./e2e -run TestRecordFaults -parallel 20 -count=1 -faults.record

HISTORY ?= 10m
histories: ## Record and check histories under faults; HISTORY=10m sets the duration
	go test ./node ./e2e -run TestHistories -v -timeout 0 -history.for=$(HISTORY) -history.seed=$(SEED)
