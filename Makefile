# `make help-all` prints the comments after `##`, under the headings after `##@`. `make` stops at `help-all`.
SHELL := /bin/bash
.DEFAULT_GOAL := help
.PHONY: $(shell sed -n 's/^\([a-z0-9-]*\):.*/\1/p' Makefile)

# The durations of `make faults-long`, `make week` and `make test-kubernetes` in seconds, unless LIMIT_S is set.
FAULTS_LONG_S := $(or $(LIMIT_S),1800)
WEEK_S := $(or $(LIMIT_S),600)
KUBERNETES_S := $(or $(LIMIT_S),900)
# The duration in seconds of each measurement, fault test, simulation or fuzz target.
LIMIT_S ?= 60
# How often `make bench` measures the cluster and etcd.
RUNS ?= 3

LIST_TARGETS = awk -F ':.*\#\# ' '/^\#\#@ / { print gap substr($$0, 5); gap = "\n" } /^[a-z0-9-]+:.*\#\# / { printf "  make %-20s %s\n", $$1, $$2 }'
# Starts a command with the server in the shell's variable BINARY. scripts/program builds it, unless BINARY= names another one.
with_server = BINARY=$$(scripts/program quorate) && export BINARY && . scripts/env &&
optimized = export OPTIMIZE=$(or $(OPTIMIZE),yes) &&
# Runs a program of tests/harness against the server. For example, $(call harness,bench) runs quorate-bench.
harness = $(optimized) $(with_server) harness=$$(scripts/program quorate-$(1)) && "$$harness" --binary "$$BINARY"

##@ Everyday

dev: setup ## Build and start a server at http://127.0.0.1:8080/mcp (ARGS="--nodes 3 --data DIR")
	@. scripts/env && cargo build --locked -p quorate -p quorate-features && ln -sf "$$CARGO_TARGET_DIR/debug/quorate" quorate
	@./quorate dev $(ARGS)

test: ## Run the unit tests, scenarios, commands and a few clusters
	@scripts/setup --tests
	@scripts/test --quick

test-all: ## Run those, the linters, the simulation and the slow end-to-end checks
	@scripts/setup --all
	@scripts/test

test-release: ## Run all checks and proofs, for hours. Continues after an interruption (PARTS="cluster worker", FULL=1, BINARY=, PROGRESS=folder)
	@scripts/setup --release
	@. scripts/env && exec scripts/test --release --progress "$(or $(PROGRESS),$$CARGO_TARGET_DIR/test-release)" $(addprefix --part ,$(PARTS))

lint: ## Run the quick checks: format, forbidden code, linters, clippy
	@. scripts/env && cargo fmt --all --check && scripts/purity && scripts/lint && \
	  cargo clippy --workspace --all-targets --locked -- -D warnings

site: ## Build the manual as a static site, and check its links (OUT=dist/site)
	@scripts/setup --site
	@. scripts/env && scripts/site "$(or $(OUT),dist/site)"

sim: setup ## Simulate clusters under faults, one seed after another (LIMIT_S=60, SEEDS=100, or SEED=7 to replay one)
	@LIMIT_S=$(LIMIT_S) SEEDS=$(SEEDS) SEED=$(SEED) WITHOUT=$(WITHOUT) simtests/run $(ARGS)

faults: ## Inject faults into a loaded server and a cluster, and check all writes (LIMIT_S=60)
	@$(call harness,faults) --nodes 1,3 --seconds $(LIMIT_S) --agents 32

bench: ## Measure a release build and compare it with etcd (LIMIT_S=60 RUNS=3)
	@$(call harness,bench) --seconds $(LIMIT_S) --runs $(RUNS)

package: ## Build the packages of a release: .tar.gz, .deb and container image (VERSION=, OUT=dist, BINARY=, IMAGE=, ARCH=, PGO=no)
	@$(if $(BINARY),,scripts/setup --package)
	@VERSION="$(VERSION)" OUT="$(OUT)" BINARY="$(BINARY)" IMAGE="$(IMAGE)" ARCH="$(ARCH)" deploy/package/build

help: ## List these targets
	@sed '/^help-all:/q' Makefile | $(LIST_TARGETS)

help-all: ## List all targets, in groups
	@$(LIST_TARGETS) Makefile

##@ Set-up

setup: ## Install the tools for building
	@scripts/setup

agentd: setup ## Install agentd 1.21.1 into the cache for tests, and print its path
	@scripts/agentd

##@ Simulation

sim-long: setup ## Simulate 5,000 seeds, and fail if a fault, command, code or action was never reached (SEEDS=, FIRST=)
	@PROFILE=$(or $(PROFILE),sim-long) LIMIT_S=14400 SEEDS=$(or $(SEEDS),5000) simtests/run --coverage $(ARGS)

sim-large: setup ## Simulate 50 nodes with 100 shards, and count the messages for a write and when idle (at most an hour)
	@PROFILE=$(or $(PROFILE),sim-long) LIMIT_S=3600 simtests/run --large $(ARGS)

sim-proof: setup ## Check that the simulation finds the bugs in simtests/bugs (ARGS=stale-read)
	@simtests/mutants/bugs $(ARGS)

sim-guards: setup ## Turn off each guard of gates, tool calls and takes, and check that the simulation notices (SEEDS=200, ARGS=enforce)
	@SEEDS=$(SEEDS) LIMIT_S=7200 simtests/mutants/guards $(ARGS)

sim-mutants: setup ## Count how many of 40 random mutants the simulation finds (two hours at most, then continues; DRAW=, SEEDS=)
	@DRAW=$(DRAW) SEEDS=$(SEEDS) LIMIT_S=7200 simtests/mutants/run

##@ Faults and upgrades of real servers

faults-long: ## Inject faults into a loaded cluster for half an hour (LIMIT_S=1800)
	@$(call harness,faults) --nodes 3 --seconds $(FAULTS_LONG_S) --agents 12 --pause-ms 100

faults-proof: setup ## Check that the fault tests detect the bugs in tests/system/faults/bugs
	@tests/system/faults/faults-proof

upgrade-proof: setup ## Upgrade a loaded cluster from the last release without a failed call (RELEASE_BINARY=, BINARY=, NEXT=1)
	@tests/system/faults/upgrade-proof

failover: ## Measure how long writes stop when a leader is killed or frozen, and compare with etcd
	@$(call harness,faults) --failover 10

replace-proof: ## Replace all machines of a loaded cluster by the guide, singly and at once, and check all writes (MIB=500)
	@$(call harness,faults) --replace-machines $(or $(MIB),500) --agents 8 --pause-ms 100

week: ## Operate a loaded cluster through a busy week, and check all writes (LIMIT_S=600)
	@$(call harness,week) --seconds $(WEEK_S) $(ARGS)

worker-faults: setup ## Let eight workers do 2,000 steps while workers and nodes are killed
	@tests/system/worker/run faults

worker-outages: setup ## Let 200 steps wait through outages of two minutes, and stop a worker ten times in mid-step
	@tests/system/worker/run outages

refund-proof: setup ## Compare the approval pages of 1,000 refunds with the ledger, while workers, gateways and leaders fail (ARGS=200, BINARY=)
	@LIMIT_S=3000 tests/system/actions/run refunds $(ARGS)
	@LIMIT_S=2400 tests/system/gateway/run gateway_refunds $(ARGS)

retail-proof: setup ## Pass the 104 retail tasks of ../shared through a gateway, in a process and as held calls (BINARY=)
	@tests/system/gateway/run gateway_retail

differential-proof: setup ## Compare seeded work on files, git and PostgreSQL with and without gateways (ARGS="--rounds 8 1 2", BINARY=)
	@tests/system/gateway/run differential $(ARGS)

bound-refund-proof: setup ## Let a model that obeys an attacker do 1,000 refunds with bound arguments under the same faults
	@LIMIT_S=1800 tests/system/worker/run refunds

actions-proof: setup ## Do eleven jobs with the MCP servers of Stripe, PayPal, Square, Xero and Resend, without a network (BINARY=)
	@tests/system/actions/run jobs $(ARGS)

cuts-proof: setup ## Cut a payment at each point, also with the TypeScript SDK and FastMCP's proxy, and compare record and ledger
	@tests/system/worker/run interrupted-payments

tool-outage-proof: setup ## Let 200 approved payments wait two minutes for their tool server, and check that each is paid once
	@tests/system/worker/run tool-outage

##@ Benchmarks

bench-access: ## Compare the lists of a person who may read ten runs with those of an operator (ARGS="--runs 100000")
bench-figures: ## Measure the figures of a process: their page, and their cost for a write (ARGS="--runs 100000 --rounds 7")
bench-fleet: ## Check 100 agents that take the first item or try a page in order, and 100 idle subscribers (ARGS="--runs 5 --seconds 10 --nodes 1,3")
bench-get-work: ## Measure the CPU time that get_work adds to the loop of agents (ARGS="--agents 48,480 --ready 100,100000")
bench-idle: ## Measure the CPU time of three idle nodes (ARGS="--shards 30 --seconds 10")
bench-isolation: ## Measure how much one client at its worst slows others (ARGS="--rounds 9")
bench-listeners: ## Measure clients that wait for work, and how soon they get it (ARGS="--listeners 5000 --seconds 20")
bench-pages: ## Measure how fast the pages open with many open runs (ARGS="--open 100000")
bench-refusals: ## Check that refused writes do not get slower (ARGS="--count 100000")
bench-restart: ## Measure the restart of a node with many runs (ARGS="--open 100000 --ended 1000000")
bench-scale: ## Measure the busiest node's CPU time for a write with 3, 6 and 9 nodes (ARGS="--grown-from OLD_BINARY")
bench-schedules: ## Measure idle schedules, and many that are due at once (ARGS="--idle 10000 --due 1000 --seconds 60")
bench-uploads: ## Measure uploads, and the catch-up of a node that has missed them (ARGS="--mib 1024")
$(addprefix bench-,access figures fleet get-work idle isolation listeners pages refusals restart scale schedules uploads): bench-%:
	@$(call harness,bench) $* $(ARGS)

bench-crowd: ## Measure 5,000 waiting and 200 working agents, then an overload (LIMIT_S=60)
	@$(call harness,bench) crowd --seconds $(LIMIT_S) $(ARGS)

bench-peers: setup ## Compare the loop of agents with Restate (ARGS="--runs 5 --seconds 8 --limits 1,20")
	@restate=$$(tests/bench/restate/setup) && $(call harness,bench) peers --restate "$$restate" $(ARGS)

bench-calls: setup ## Measure the first page of the list of calls with 10,000 and 100,000 calls in RocksDB
	@. scripts/env && cargo nextest run --locked --workspace --lib --run-ignored only --no-capture -E 'test(bench_first_page_of_calls)'

bench-views: setup ## Measure an approval's view with diffs of 64 KiB, and with 1,000 actions
	@. scripts/env && cargo nextest run --locked --workspace --lib --run-ignored only --no-capture -E 'test(bench_views)'

bench-gates: setup ## Measure what gates add to an entry, and their proof, in the largest process
	@. scripts/env && cargo run --locked --release -p quorate-statemachine --example bench_gates

bench-worker: setup ## Measure the worker's time for a step, and its idle memory
	@tests/system/worker/run bench

bench-journal: setup ## Measure the time and the log entries that the journal adds to a tool call on three nodes
	@tests/system/worker/run journal

bench-actions: setup ## Measure the time and the log entries of an action, in runs with 100 and 1,000 of them
	@tests/system/worker/run actions

bench-approval: ## Measure the CPU time for the page of 1,000 actions, and of a large diff (BINARY=, ARGS=OTHER_BINARY)
	@$(with_server) node tests/bench/approval.mjs "$$BINARY" $(ARGS)

bench-gateway: ## Compare the time that the gateway adds with FastMCP and ContextForge, measure its memory, and let 200 agents read at once (ARGS="--rounds 8", BINARY=)
	@$(optimized) $(with_server) PYTHONPATH=tests/system/gateway timeout --foreground 3600 python3 -B tests/bench/gateway/bench.py --binary "$$BINARY" $(ARGS)

bench-reconcile: setup ## Measure `audit reconcile` with a million lines and as many calls (CALLS=1000000, BINARY=)
	@$(optimized) $(with_server) QUORATE_BINARY="$$BINARY" \
	  cargo test --locked --workspace --test cli a_million_lines -- --ignored --nocapture

bench-backtest: setup ## Measure the time and the memory of a backtest with 1,000 cases
	@tests/system/worker/run backtest

bench-restore: ## Measure the loss and the duration of a restore (ARGS="--gib 10")
	@$(optimized) $(with_server) \
	  PYTHONPATH=tests/system/monitoring timeout 3600 python3 tests/bench/restore.py "$$BINARY" $(ARGS)

##@ Browsers

pages-proof: setup ## Use the pages with a real browser, as three people do (SCREENSHOTS=folder)
	@$(with_server) tests/system/browser/pages/run --binary "$$BINARY" $(if $(SCREENSHOTS),--screenshots $(SCREENSHOTS))

repair-proof: setup ## Reassign the work of an approver who has left, with a real browser (SCREENSHOTS=folder)
	@$(with_server) tests/system/browser/pages/repair --binary "$$BINARY" $(if $(SCREENSHOTS),--screenshots $(SCREENSHOTS))

sign-in-proof: setup ## Check access tokens and sign-in with a real OpenID provider, oidc-provider
	@$(with_server) tests/system/browser/sign_in/run --binary "$$BINARY" && tests/system/browser/sign_in/login --binary "$$BINARY"

proxy-proof: setup ## Use the pages, a worker and an OAuth client through real nginx with TLS and a path prefix
	@$(with_server) tests/system/browser/proxy/test --binary "$$BINARY" $(ARGS)

##@ Other programs and services

backup-proof: setup ## Back up to a real S3-compatible server, and restore from it
	@tests/system/services/backup-proof

two-clusters-proof: setup ## Let an old and a restored cluster race for 200 approved payments, with a real S3 server (BINARY=)
	@tests/system/services/backup-proof tests/system/actions/run two_clusters

restore-proof: setup ## Restore 500 open runs, of which 40 were paid in the lost time, with a real S3 server (BINARY=)
	@tests/system/services/backup-proof tests/system/actions/run restore

azure-proof: setup ## Back up to Azurite, the emulator of Azure Blob Storage, and restore from it
	@. scripts/env && cargo test --workspace --locked --test cluster --no-run && \
	  tests/system/services/azurite/run cargo test --workspace --locked --test cluster -- backup::

egress-proof: setup ## Send all outgoing calls through a real forward proxy, tinyproxy, with a private CA (BINARY=)
	@tests/system/services/egress/run

mail-proof: setup ## Send a notice to a real mail server, aiosmtpd
	@tests/system/services/mail-proof

openai-proof: setup ## Check submitted work with a real model server, llama.cpp
	@tests/system/services/openai-proof

workflow-proof: setup ## Compare the workflow validator with real agentd (ARGS="--count 1000 --seed 1")
	@. scripts/env && agentd=$$(scripts/agentd) && cargo build --locked --workspace --example verdicts && \
	  python3 -B process/cel/proof/compare.py "$$agentd" "$$CARGO_TARGET_DIR/debug/examples/verdicts" $(ARGS)

worker-model-proof: setup ## Let a real model on llama.cpp do a step and a backtest
	@tests/system/worker/run model

frameworks-proof: setup ## Let four real agent frameworks and the official SDKs work through a gateway, with a model that tries to steal (ARGS=langchain, BINARY=)
	@tests/system/clients/frameworks/run $(ARGS)

assistants-proof: setup ## Let the real Claude Code and Codex do 30 writes each through a gateway, without a network (ARGS="--wait 300", BINARY=)
	@tests/system/gateway/run gateway_readme
	@tests/system/gateway/run assistants $(ARGS)

gateway-login-proof: setup ## Sign two gateways in at a real OpenID provider, and refresh and revoke their tokens (BINARY=)
	@tests/system/gateway/run gateway_login

gateway-conformance-proof: setup ## Compare the official conformance suite of MCP with and without a gateway (BINARY=)
	@tests/system/gateway/run gateway_conformance $(ARGS)

worker-agentd-proof: setup ## Let real agentd do steps: rework, cancel, restart, confinement, tools
	@tests/system/worker/run agentd

##@ Packages

install-proof: ## Install from the package and with cargo, and run the README's example and the gateway's guide (ONLY=package or cargo, BINARY=)
	@scripts/setup --install
	@tests/system/packages/test-install $(ONLY)

arm64-proof: ## Build the packages for arm64, and run the README's example under QEMU (FULL=1, BINARY=)
	@scripts/setup --arm64
	@tests/system/packages/test-arm64

publish-proof: setup ## Run the steps of a tag, with a registry on loopback (BINARY=)
	@scripts/setup --publish
	@$(with_server) tests/system/packages/test-publish "$$BINARY"

test-kubernetes: ## Operate the Helm chart on a real Kubernetes cluster, and check all writes (LIMIT_S=900)
	@LIMIT_S=$(KUBERNETES_S) tests/system/kubernetes/test $(ARGS)

day-proof: setup ## Play the Kubernetes guide with real services, then an upgrade, faults, a restore and an audit (BINARY=, RELEASE_BINARY=)
	@$(with_server) old=$$(scripts/program last-release) && RELEASE_BINARY=$$old tests/system/kubernetes/day/run

##@ Other checks

scenario-gaps: ## List the scenarios of the specification without a test
	@scripts/scenario-gaps

fuzz: setup ## Fuzz the parsers and the API (LIMIT_S=60, ARGS=statement, FULL=1)
	@tests/fuzz/run $(LIMIT_S) $(ARGS)
