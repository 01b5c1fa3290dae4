# Benchmarks, load tests and simulators. The top Makefile includes this file, so paths are relative to it.

# An empty cache refills 2 GB from an S3 server, against `rclone copy`: docs/backup.md.
bench-refill: ## Refill an empty cache from S3, beside rclone
	rclone=$$(tools/rclone.sh) && STARLING_TEST_RCLONE=$$rclone go test ./e2e -v -count=1 -timeout 30m -run TestRefillSpeed -refill.bytes 2000000000

# One changed line in large releases, beside rsync: docs/contributing/benchmarks.md. It needs root, and 50 GB of disk.
# The Go app keeps its debug information, as in a plain go build.
UPDATE_APPS = --go-app cmd/starling --node-app bin/_node
bench-update: tools build ## Deploy one changed line in large releases, beside rsync (root)
	@tools/need.sh ip:iproute2 rsync npm javac:default-jdk-headless
	npm install --prefix bin/_node --silent --ignore-scripts express@4 ejs@3 pg@8 sequelize@6 date-fns@3 typescript@5
	bin/starling-bench update --shapes tree,file,node,go,large --node-app bin/_node
	GOFLAGS= bin/starling-bench update --shapes go-relinked,jar,node-copied,large-copied $(UPDATE_APPS)
	GOFLAGS= bin/starling-bench update --shapes go-relinked,jar,node-copied $(UPDATE_APPS) --push --machines 16 --rate 100
bench-update-short: tools build ## Run a small scenario of bench-update (root)
	@tools/need.sh ip:iproute2 rsync
	bin/starling-bench run bench/scenarios/update.hcl

# Processes, disks, links and clocks fail while deployments go on: docs/contributing/testing.md. It needs root.
chaos: tools build ## Fail processes, disks, links and clocks during deployments (root)
	bin/starling-bench chaos --seed $(SEED)
chaos-short: tools build ## Run chaos for 60 s (root)
	bin/starling-bench chaos --seed $(SEED) --duration 60s --json

# The exit code of a benchmark whose results are correct, but which misses a target. A wrong result gives 1.
MISSED ?= 3

# A whole cell of real agents on virtual time: docs/contributing/full-cell.md. It needs 24 GB of memory and 35 GB of disk.
CELL_STEPS ?= update,rollback
cell: build ## Run a cell of 1,500 real agents, 5% of them broken; MACHINES=n and CELL_STEPS=all change that
	bin/starling-bench cell --missed-exit-code $(MISSED) --machines $(or $(MACHINES),1500) --broken 5% --steps $(CELL_STEPS)
cell-short: build ## Run a cell of 150 agents; MACHINES=n changes that
	bin/starling-bench cell --machines $(or $(MACHINES),150) --broken 5% --steps all --json

# Deployments while 5% of the nodes are broken: docs/load-testing.md. It needs root. The short run does not fail on latency.
# DAYFLAGS adds or overrides flags, such as --starling, --keep and --out.
day: tools build ## Run 5,000 deployments while 5% of the nodes are broken (root, over an hour)
	bin/starling-bench load --seed $(SEED) --regions 3 --machines 25 --apps 300 --serving-share 10% --deployments 5000 --broken 5% \
		--concurrency 16 --duration 90m --fault-time 1m --timeout 5m --missed-exit-code $(MISSED) $(DAYFLAGS)
day-short: tools build ## Run day with 80 deployments (root)
	bin/starling-bench load --seed $(SEED) --regions 2 --machines 10 --apps 12 --deployments 60 --broken 5% \
		--fault-time 8s --json $(DAYFLAGS)
	@# No deployment can outwait these faults: a machine, a worker and a cache stay broken until the end.
	bin/starling-bench load --seed $(SEED) --regions 1 --machines 8 --apps 8 --deployments 20 --broken 25% \
		--fault-time 1h --rate 4 --json $(DAYFLAGS)

# Apps with visitors on machines that keep changing: docs/load-testing.md. It needs root. SERVINGFLAGS adds or overrides flags.
serving: tools build ## Run 500 deployments with visitors while machines reboot, join and are drained, and leaders die (root)
	bin/starling-bench load --serving --churn 5% --seed $(SEED) --regions 1 --machines 6 --apps 21 --deployments 500 \
		--election-interval 1m --min-requests 50000 --min-shipped 150 --missed-exit-code $(MISSED) --json $(SERVINGFLAGS)
serving-short: tools build ## Run serving with four apps (root)
	bin/starling-bench load --serving --churn 10% --seed 1 --regions 1 --machines 4 --apps 4 --deployments 7 \
		--start-time 2s --balancer-delay 1s --fault-time 6s --request-rate 100 --crash-interval 0 \
		--min-requests 1000 --min-shipped 1 --json $(SERVINGFLAGS)

# Growth over 5,000 deployments: docs/contributing/benchmarks.md. It needs root. The short run checks only the outcomes.
soak: tools build ## Measure growth over 5,000 deployments (root)
	bin/starling-bench soak --fill-artifacts --missed-exit-code $(MISSED)
soak-short: tools build ## Run a small scenario of soak, and check only the outcomes (root)
	bin/starling-bench run bench/scenarios/soak.hcl

# Replication over emulated long links: docs/contributing/benchmarks.md. It needs root. The short run fails on wrong results, not on timing.
wan: build ## Measure replication over emulated long links (root)
	@tools/need.sh ip:iproute2
	bin/starling-bench run bench/scenarios/wan.hcl
wan-short: tools build ## Check the results of a small replication, but not its timing (root)
	@tools/need.sh ip:iproute2 openssl
	bin/starling-bench wan --build --update --regions 3 --bytes 60MB --rtt 20ms --loss 0.01% --rate 100 --cut 2s --tcp=false --duration 5m --json

# Schedules of the simulated control plane, from a seed of the clock on (FIRST=n: from there); any that fails is
# played again by go test ./bench/sim/controlsim -run TestPlane -seed N.
SECONDS ?= 60
FIRST   ?= 0
simulate: ## Simulate the control plane with new seeds; SECONDS=60 sets the duration
	go test ./bench/sim/controlsim -run TestPlane -v -count=1 -timeout 0 -soak $(SECONDS)s -first $(FIRST)
