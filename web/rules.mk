# The web page in a browser. The top Makefile includes this file, so paths are relative to it.

# The page in a real Chromium against a real `starling dev`. SCREENSHOTS=docs/ui renews the pictures there.
test-web: tools build ## Test the web page in Chromium
	@tools/need.sh node:nodejs npm chromium python3 ruby javac:default-jdk-headless script:bsdutils
	@ls /usr/lib/postgresql/*/bin/initdb >/dev/null 2>&1 || tools/need.sh postgresql
	@web/build.sh --must
	node --test --test-reporter=spec --test-concurrency=$(if $(STARLING_MEASURE),1,3) web/test/*.test.mjs

bench-web: ## Run test-web with the page's speed targets, on an idle computer
	STARLING_MEASURE=1 $(MAKE) test-web
