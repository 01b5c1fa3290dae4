package starling

import (
	"regexp"
	"strings"
)

var (
	indexRE        = regexp.MustCompile(`\[\d+\]`)
	processFieldRE = regexp.MustCompile(`^deploy\.process\.[^.]+\.(.+)$`)
)

// HintOf says what belongs into a field of an app or a submission, by its dotted path
// (deploy.strategy.waves[1]), or into the nearest one around it that is known; empty if it
// is of neither. The paths are those of the JSON form; an app file spells them the same.
func HintOf(field string) string {
	known := hints()
	path := indexRE.ReplaceAllString(field, "")
	if m := processFieldRE.FindStringSubmatch(path); m != nil { // its name is anybody's
		if path = "deploy.process." + m[1]; known[path] == "" {
			path = "deploy." + m[1]
		}
	}
	for path != "" {
		if hint := known[path]; hint != "" {
			return hint
		}
		path = path[:max(0, strings.LastIndexByte(path, '.'))]
	}
	return ""
}

func hints() map[string]string {
	return map[string]string{
		"app":      "the name of an app: starling app list shows them",
		"sha":      "git rev-parse HEAD prints the full SHA of the commit that is checked out",
		"ref":      "a tag, a branch, refs/heads/NAME, or the first digits of a commit's id",
		"artifact": "sha256: and 64 hex digits, as starling artifact list shows them",
		"image":    "a reference in the repository of source.image, e.g. registry.example/shop:1.4",
		"priority": "0, the default, to 100; higher goes first",

		"name":          "lower-case letters, digits and dashes, 63 at most, e.g. web-frontend",
		"home":          "the region that orders the app's releases: starling region list shows them; leave it out for the region of the server that you contact",
		"epoch":         "leave it out: servers set it",
		"line":          "leave it out: servers set it",
		"deleted":       "leave it out: POST /v1/apps/APP/delete deletes an app",
		"upkeep":        "leave it out: starling app quota and starling app move change it",
		"deleted_at":    "leave it out: servers set it",
		"revision":      "leave it out: send the revision that you have seen as If-Match",
		"source":        "where the code is: git, and the branch that webhooks deploy",
		"source.git":    "a repository's URL, e.g. https://git.example/hello.git or ssh://git@git.example/hello.git",
		"source.branch": "a branch's name, e.g. main",

		"source.paths":                `the directories and files that the build uses, e.g. ["apps/shop", "go.mod", "!**/*.md"]`,
		"source.image":                "a repository without a tag, e.g. registry.example/shop",
		"source.image_secret":         "the name of a secret that holds USER:PASSWORD, e.g. REGISTRY_LOGIN",
		"build.image":                 "an image with its digest, e.g. golang:1.26@sha256:…",
		"build.image_secret":          "the name of a secret that holds USER:PASSWORD, e.g. REGISTRY_LOGIN",
		"deploy.container":            "a block, which may be empty: container {}",
		"deploy.container.entrypoint": `a program and its arguments, e.g. ["/app/server"]`,
		"deploy.container.user":       "a user of the image, e.g. www-data or 1000:1000",
		"deploy.container.data_dir":   "an absolute path in the container, e.g. /var/lib/postgresql/data",
		"deploy.container.no_init":    "true or false",
		"deploy.architectures":        `e.g. ["amd64", "arm64"]`,
		"deploy.upgrade":              "leave it out: starling operator upgrade sets it",

		"environment":              "family, name and order, e.g. shop, staging and 1 for the app shop-staging",
		"environment.family":       "the name that the environments share, e.g. shop",
		"environment.name":         "lower-case letters, digits and dashes, e.g. staging",
		"environment.order":        "1 for the first environment, 16 at most",
		"environment.promote_from": "an environment before this one, e.g. staging",
		"promote_from":             "an environment before the app's own: starling app environments APP shows them",

		"build":           "leave it out for an app that is only given prebuilt artifacts",
		"build.command":   `a program and its arguments, e.g. ["go", "build", "-o", "out/hello", "."]`,
		"build.output":    "a directory or file that the command leaves, relative to the checkout, e.g. out",
		"build.timeout":   "a duration from 1s to 24h, e.g. 15m",
		"build.network":   "true or false",
		"build.memory_mb": "a number of megabytes, 16 at least; 4096 by default",
		"build.disk_mb":   "a number of megabytes, 1 at least; 20480 by default",
		"build.secrets":   `names of secrets that the build has as variables, e.g. ["NPM_TOKEN"]`,
		"build.env":       `names and values, e.g. {"GOFLAGS": "-trimpath"}`,

		"deploy":                        "which machines run the app, and how a new release reaches them",
		"deploy.targets":                "which machines, e.g. role == web and zone != b; leave it out for all",
		"deploy.run":                    `a program of the release and its arguments, e.g. ["./hello"]; leave it out to only place the files`,
		"deploy.process":                `programs that run side by side, by name, in place of run, e.g. process "worker" { run = ["./worker"] }`,
		"deploy.process.run":            `a program of the release and its arguments, e.g. ["./worker"]`,
		"deploy.process.count":          "how many copies of it each machine runs, 1 by default",
		"deploy.deadline":               "a duration from 1s to 24h, e.g. 30m",
		"deploy.env":                    `variables of the release, e.g. { LOG = "info" }; $NAME stands for another one`,
		"deploy.secrets":                `names of secrets to have as variables, e.g. ["DB_PASSWORD"]; starling secret set APP NAME sets them`,
		"deploy.secret_files":           `names of secrets to have as files in $STARLING_SECRETS_DIR, e.g. ["tls.key"]`,
		"deploy.secret_versions":        "leave it out: a deployment gets the newest values when it is submitted",
		"deploy.provenance":             `what machines require of an artifact, e.g. provenance { signers = ["us-east/trusted-*"] }`,
		"deploy.provenance.required":    "true; an app file says so by having the block",
		"deploy.provenance.signers":     `workers by region and name, e.g. ["us-east/trusted-*"]; none: all`,
		"deploy.provenance.built_for":   `other apps whose builds count, e.g. ["shop-staging"]`,
		"deploy.attestation":            "leave it out: a deployment gets the statement of its build",
		"deploy.env_for":                `variables on some machines, e.g. env_for "region == eu-west" { env = { LOG = "debug" } }`,
		"deploy.env_for.targets":        "which machines, in the syntax of targets",
		"deploy.env_for.env":            "their variables, which override env",
		"deploy.port":                   "where the release listens, as $PORT; leave it out for the machine's, or one of its range",
		"deploy.ports":                  "more ports by name, e.g. { admin = 9000 } for $PORT_ADMIN; 0 is one of the machine's range",
		"deploy.drain":                  "how long the previous release may finish its requests, e.g. 10s",
		"deploy.listen_fds":             "true if the program takes its listening sockets as sd_listen_fds(3) says",
		"deploy.switch":                 `"proxy" (recommended), "sockets" or "stop-first"`,
		"deploy.listen_address":         "the IP address of the proxy or of passed sockets, e.g. 127.0.0.1; all addresses by default",
		"deploy.proxy":                  `settings of switch = "proxy": protocol, proxy_protocol`,
		"deploy.proxy.protocol":         `"http" or "tcp"`,
		"deploy.proxy.proxy_protocol":   "true if the program expects a PROXY protocol header on each TCP connection",
		"deploy.stop_scope":             `"all" or "main": which processes get stop_signal`,
		"deploy.health.headers":         `headers of an http check, e.g. { Host = "shop.example" }`,
		"deploy.health.restart_after":   "how long checks may fail before the process is restarted, e.g. 1m",
		"deploy.dollar_escapes":         "leave it out: servers set it",
		"deploy.alone":                  "true if the previous release must stop before the next one starts",
		"deploy.user":                   "the name of a user of the machines, e.g. web; leave it out for the one that the machine has for apps",
		"deploy.limits":                 "resource limits: memory_mb, cpu, open_files",
		"deploy.limits.memory_mb":       "a number of MiB, e.g. 512",
		"deploy.limits.cpu":             "a number of cores, e.g. 1.5",
		"deploy.limits.open_files":      "a number of files that each process may have open, e.g. 4096",
		"deploy.keep":                   "how many releases machines keep for rolling back, 1 to 20; 3 by default",
		"deploy.health":                 "one of http, tcp and exec; leave the block out to have no check",
		"deploy.health.http":            "a URL that answers 2xx when the app is healthy, e.g. http://127.0.0.1:$PORT/healthz",
		"deploy.health.tcp":             "an address that accepts connections, e.g. 127.0.0.1:$PORT",
		"deploy.health.exec":            `a program of the release and its arguments, which must exit with 0, e.g. ["./check"]`,
		"deploy.health.interval":        "a duration, 10ms at least, e.g. 1s",
		"deploy.health.timeout":         "a duration, e.g. 2s",
		"deploy.health.healthy_after":   "how long checks must pass without a break, e.g. 3s",
		"deploy.health.deadline":        "how long a release may take to become healthy, e.g. 1m",
		"deploy.hooks":                  "commands before and after a machine's switch: pre, post and their timeout",
		"deploy.hooks.pre":              `a program of the new release and its arguments, e.g. ["./migrate"]`,
		"deploy.hooks.post":             `a program of the new release and its arguments, e.g. ["./announce"]`,
		"deploy.hooks.timeout":          "a duration, e.g. 1m",
		"deploy.strategy":               "how a release rolls out: gate, waves, regions, bake, max_failed, min_healthy_time, progress_deadline, freeze, queue, auto_revert, approval",
		"deploy.strategy.gate":          "all_regions, quorum or each",
		"deploy.strategy.waves":         `percentages that rise to 100%, e.g. ["1%", "10%", "100%"]; "1" is one machine`,
		"deploy.strategy.bake":          "how long to wait after a wave, e.g. 30s",
		"deploy.strategy.max_failed":    "a percentage of the machines, e.g. 1%, or a number of them, e.g. 12",
		"deploy.strategy.auto_revert":   "true or false",
		"deploy.strategy.approval":      "true or false",
		"deploy.strategy.approval_plan": "true or false: whether an approval must name the plan that was shown",

		"deploy.strategy.approvers.count":          "how many must approve, 1 to 10",
		"deploy.strategy.approvers.groups":         "a list of groups, in one of which each approver must be",
		"deploy.strategy.approvers.exclude_pusher": "true or false: whether the person who pushed the commit is barred from approving",
		"deploy.strategy.approvers.stop":           "true or false: whether stopping the app needs approval too",
		"deploy.strategy.approvers.submitter":      "true or false: whether the submitter may approve",

		"deploy.strategy.approvers": "who must approve: count, groups, submitter, exclude_pusher, stop",
		"labels":                    "names with values, by which rules choose apps, e.g. team = shop",

		"deploy.systemd_unit":                      "the name of a unit of the machine that runs the release, e.g. hello.service; leave it out to use run",
		"deploy.restart":                           "how a process that exits is restarted: mode, attempts, interval, delay, max_delay; leave it out for the defaults",
		"deploy.restart.mode":                      "delay or fail",
		"deploy.restart.attempts":                  "how many restarts in a row; leave it out for no limit",
		"deploy.restart.interval":                  "how long a process must run before its restart count resets, e.g. 30s",
		"deploy.restart.delay":                     "the pause before the first restart, e.g. 1s; it doubles",
		"deploy.restart.max_delay":                 "the longest pause between restarts, e.g. 30s",
		"deploy.stop_signal":                       "a signal's name, e.g. SIGTERM",
		"deploy.stop_timeout":                      "how long a process may take to exit, e.g. 10s",
		"deploy.logs":                              "how much of the app's output is kept: max_mb, files",
		"deploy.logs.max_mb":                       "a number of MiB of one file, e.g. 10",
		"deploy.logs.files":                        "a number of files, the one being written included, e.g. 2",
		"deploy.hooks.region":                      "commands that a worker runs once in each region: pre, post, timeout, no_network, env",
		"deploy.hooks.region.pre":                  `a program of the artifact and its arguments, e.g. ["./migrate"]`,
		"deploy.hooks.region.post":                 `a program of the artifact and its arguments, e.g. ["./announce"]`,
		"deploy.hooks.region.timeout":              "a duration, e.g. 5m",
		"deploy.hooks.region.no_network":           "true or false",
		"deploy.hooks.region.env":                  `names and values, e.g. {"STAGE": "production"}`,
		"deploy.hooks.region.secrets":              `names of secrets to have as variables, e.g. ["DB_PASSWORD"]`,
		"deploy.hooks.deployment.secrets":          `names of secrets to have as variables, e.g. ["DB_PASSWORD"]`,
		"deploy.hooks.deployment":                  "commands that a worker runs once for the whole deployment: pre, post, timeout, no_network, env",
		"deploy.hooks.deployment.pre":              `a program of the artifact and its arguments, e.g. ["./migrate"]`,
		"deploy.hooks.deployment.post":             `a program of the artifact and its arguments, e.g. ["./announce"]`,
		"deploy.hooks.deployment.timeout":          "a duration, e.g. 5m",
		"deploy.hooks.deployment.no_network":       "true or false",
		"deploy.hooks.skip_on_rollback":            `the hooks that a rollback does not run, as in ["pre"] or ["pre", "post"]`,
		"deploy.hooks.region.skip_on_rollback":     `the hooks that a rollback does not run, as in ["pre"] or ["pre", "post"]`,
		"deploy.hooks.deployment.skip_on_rollback": `the hooks that a rollback does not run, as in ["pre"] or ["pre", "post"]`,
		"deploy.hooks.deployment.env":              `names and values, e.g. {"STAGE": "production"}`,

		"deploy.strategy.regions":           `groups of regions in their order, e.g. [["eu-west"], ["us-east", "us-west"]]; those not named come last`,
		"deploy.strategy.min_healthy_time":  "how long a machine must stay healthy before it counts, e.g. 10s; under health.deadline",
		"deploy.strategy.progress_deadline": "how long a deployment may make no progress before it fails, e.g. 5m",
		"deploy.strategy.freeze":            "windows in which no wave begins, each with a name, from, and to or until",
		"deploy.strategy.freeze.name":       "lower-case letters, digits and dashes, e.g. weekend",
		"deploy.strategy.freeze.days":       `on which it begins, e.g. ["sat", "sun"]; leave it out for every day`,
		"deploy.strategy.freeze.from":       "a time of day, e.g. 22:30, or with until an instant, e.g. 2026-12-20T00:00:00Z",
		"deploy.strategy.freeze.to":         "a time of day, e.g. 06:00; 24:00 at most; not after from: on the day after",
		"deploy.strategy.freeze.zone":       "a time zone, e.g. Europe/Berlin; UTC by default",
		"deploy.strategy.freeze.until":      "the end of a span that begins at from, e.g. 2027-01-04T08:00:00Z",
		"deploy.strategy.metric":            "by name: a query in PromQL with $machines and $window, and max, min, max_ratio or min_ratio",
		"deploy.strategy.queue":             "latest: a newer deployment supersedes those of the app that are still queued (an app file says this by default); every: each has its turn",
		"allow_empty":                       "true to allow changed targets to stop the app on every machine that runs it",
		"rebuild":                           "true to build the commit even if it was built before; needs sha or ref",
		"ignore_freeze":                     "true to roll out despite freeze windows",
	}
}
