# `make help-all` prints the comments after `##`, under the headings after `##@`. `make` stops at `help-all`.
# A new check gets a row in scripts/test, and a new benchmark one in tests/bench/run. Neither gets a target.
SHELL := /bin/bash
.DEFAULT_GOAL := help
TARGETS := $(shell sed -n 's/^\([a-z0-9-]*\):.*/\1/p' Makefile)
.PHONY: $(TARGETS)

# Only the command line sets NAME, because some systems have the machine's name in that variable.
NAME :=

LIST_TARGETS = awk -F ':.*\#\# ' '/^\#\#@ / { print gap substr($$0, 5); gap = "\n" } /^[a-z0-9-]+:.*\#\# / { printf "  make %-20s %s\n", $$1, $$2 }'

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

test-release: ## Run all checks, for hours. Continues after an interruption (PARTS="cluster worker", FULL=1, BINARY=, PROGRESS=folder)
	@scripts/setup --release
	@. scripts/env && exec scripts/test --release --progress "$(or $(PROGRESS),$$CARGO_TARGET_DIR/test-release)" $(addprefix --part ,$(PARTS))

check: setup ## Run one check of tests/README.md (NAME=backup-s3, ARGS=, BINARY=)
	@scripts/test --direct '$(NAME)' $(ARGS)

lint: ## Run the quick checks: format, forbidden code, linters, clippy
	@. scripts/env && cargo fmt --all --check && scripts/purity && scripts/lint && \
	  cargo clippy --workspace --lib --bins --tests --examples --locked -- -D warnings

site: ## Build the manual as a static site, and check its links (OUT=dist/site)
	@scripts/setup --site
	@. scripts/env && scripts/site "$(or $(OUT),dist/site)"

sim: setup ## Simulate clusters under faults, one seed after another (LIMIT_S=60, SEEDS=100, or SEED=7 to replay one)
	@simtests/run $(ARGS)

faults: ## Inject faults into a loaded server and a cluster, and check all writes (LIMIT_S=60)
	@scripts/test --direct faults-under-load

bench: setup ## Measure an optimized build and compare it with etcd (LIMIT_S=60 RUNS=3), or run another benchmark (NAME=idle, NAME=help)
	@tests/bench/run $(or $(NAME),writes) $(ARGS)

package: ## Build the packages of a release: .tar.gz, .deb and container image (VERSION=, OUT=dist, BINARY=, IMAGE=, ARCH=, PGO=no)
	@$(if $(BINARY),,scripts/setup --package)
	@VERSION="$(VERSION)" OUT="$(OUT)" BINARY="$(BINARY)" IMAGE="$(IMAGE)" ARCH="$(ARCH)" deploy/package/build

help: ## List these targets
	@sed '/^help-all:/q' Makefile | $(LIST_TARGETS)

help-all: ## List all targets, in groups
	@$(LIST_TARGETS) Makefile

##@ Others

setup: ## Install the tools for building
	@scripts/setup

fuzz: setup ## Fuzz the parsers and the API (LIMIT_S=60, ARGS=statement, FULL=1)
	@tests/fuzz/run $(or $(LIMIT_S),60) $(ARGS)

test-kubernetes: ## Operate the Helm chart on a real Kubernetes cluster, and check all writes (LIMIT_S=900)
	@tests/system/kubernetes/test $(ARGS)
