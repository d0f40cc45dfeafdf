# The targets of earlier releases, which must keep working (docs/reference/compatibility.md). Add no new ones.

# Each of these runs the check after `check-`, as `make check` does. scripts/test also accepts the old names.
actions-proof: check-vendor-servers
arm64-proof: check-arm64
assistants-proof: check-assistants
azure-proof: check-backup-azure
backup-proof: check-backup-s3
bound-refund-proof: check-bound-refunds
cuts-proof: check-interrupted-payments
day-proof: check-kubernetes-day
differential-proof: check-differential-long
egress-proof: check-forward-proxy
failover: check-failover
faults-long: check-faults-long
faults-proof: check-faults-bugs
frameworks-proof: check-frameworks
gateway-conformance-proof: check-gateway-conformance
gateway-login-proof: check-gateway-login
mail-proof: check-mail
openai-proof: check-openai-evaluator
pages-proof: check-pages
proxy-proof: check-reverse-proxy
publish-proof: check-publish
refund-proof: check-refunds
repair-proof: check-reassignment
replace-proof: check-replace-machines
restore-proof: check-restore-open-runs
retail-proof: check-retail-tasks
sign-in-proof: check-sign-in
sim-guards: check-sim-guards
sim-large: check-sim-large
sim-long: check-sim-long
sim-mutants: check-sim-mutants
sim-proof: check-sim-bugs
tool-outage-proof: check-tool-outage
two-clusters-proof: check-two-clusters
upgrade-proof: check-upgrade
week: check-whole-week
worker-agentd-proof: check-worker-agentd
worker-faults: check-worker-faults
worker-model-proof: check-worker-model
worker-outages: check-worker-outages
workflow-proof: check-workflow-validator

check-%: setup
	@scripts/test --direct $* $(ARGS)

# Unlike the checks `install-package` and `install-cargo`, this does not use our build of RocksDB.
install-proof:
	@scripts/setup --install
	@tests/system/packages/test-install $(ONLY)

agentd: setup
	@scripts/agentd

scenario-gaps:
	@scripts/scenario-gaps

# Each of these runs the benchmark after `bench-`, as `make bench` does.
bench-access:
bench-actions:
bench-approval:
bench-backtest:
bench-calls:
bench-crowd:
bench-figures:
bench-fleet:
bench-gates:
bench-gateway:
bench-get-work:
bench-idle:
bench-isolation:
bench-journal:
bench-listeners:
bench-pages:
bench-peers:
bench-reconcile:
bench-refusals:
bench-restart:
bench-restore:
bench-scale:
bench-schedules:
bench-uploads:
bench-views:
bench-worker:
$(filter bench-%,$(TARGETS)): bench-%: setup
	@tests/bench/run $* $(ARGS)
