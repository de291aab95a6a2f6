# SPDX-License-Identifier: Apache-2.0
#
# Every target installs what it lacks, and costs seconds when nothing has changed. `run` and `build` work on any Linux;
# the others need Debian 12 or 13.

SHELL := bash
.SHELLFLAGS := -euo pipefail -c
.DEFAULT_GOAL := help
# See scripts/install-toolchain.
export PATH := $(CURDIR)/.deps/bin:$(PATH)
# ctest's slots: see tests/schedule.txt.
export JOBS := $(shell echo $$((7 * $$(nproc))))
PYTEST := scripts/python -B -m pytest
PYTHON := PYTHONPATH=tests:build/python scripts/python -B
SEEDS ?= 10000
LIBRARY_SEEDS ?= 30
FAILOVERS ?= 50
SEQUENCES ?= 300
SECONDS ?= 60
MINUTES ?= 10

##@ Build and run
.PHONY: help run build clean

help: ## list the targets
	@awk -F ':.*## ' '/^##@ / {print "\n" substr($$0, 5)} /^[a-z0-9-]+:.*## / {printf "  make %-24s %s\n", $$1 ($$1 == "run" ? " [STORE=URL]" : $$1 == "sim" ? " [SEEDS=N]" : $$1 == "bench" ? " [COMPARE=FILE]" : ""), $$2}' $(MAKEFILE_LIST)

run: build ## build and start a daemon
	@has() { grep -q "HOLDFAST_WITH_$$1 1" build/generated/build_features.h; }; \
	if has ADMIN; then export HOLDFAST_ADMIN=$${HOLDFAST_ADMIN-127.0.0.1:7421}; fi; \
	if has HTTP; then export HOLDFAST_HTTP=$${HOLDFAST_HTTP-127.0.0.1:7422}; fi; \
	exec build/bin/holdfastd $(if $(STORE),--store='$(STORE)')

build: ## leave the daemon and the command line in build/bin
	@scripts/build dev holdfastd holdfast

clean: ## remove what was built (not .deps)
	@rm -rf build build-debug build-release build-dist build-static build-arm64 build-asan build-tsan build-fuzz build-clang build-macos

##@ Test each change
.PHONY: check build-tests test test-extended test-all test-clients lint format docs

check: ## the quick loop: unit tests, the simulator, and conformance, differential and end-to-end tests on the embedded store and Redis
	@scripts/install-deps build test
	@scripts/build dev
	@ctest --preset check -j $(JOBS)

# The pipe runs both builds at once. Unlike `&`, it lets Ctrl-C stop both.
build-tests:
	@scripts/install-deps build test
	@tests/clients/run --prepare >&2 | scripts/build dev

test: build-tests ## the main suites: C++, simulators, conformance on every store, end-to-end on the embedded store and Redis, each library's basic cases
	@ctest --preset main -j $(JOBS)
	@cat build/libraries.log
	@echo "Left out: most end-to-end tests that need PostgreSQL, etcd or ZooKeeper, the libraries' other tests and their packaging,"
	@echo "most fault sequences on real servers, the failover model, and the tests of the benchmarks and of CI. To run them: make test-extended"

test-extended: build-tests ## what `make test` leaves out
	@scripts/build dev extended_programs
	@ctest --preset extended -j $(JOBS)
	@cat build/libraries_extended.log

test-all: build-tests ## both, which is every test of CI
	@scripts/build dev extended_programs
	@ctest --preset dev -j $(JOBS)
	@cat build/libraries.log build/libraries_extended.log

test-clients: build ## test the client libraries, or only LANGS="go java"
	@scripts/install-deps test
	@tests/clients/run $(LANGS)

lint: ## formatting, contract, layout, linters and type checkers
	@scripts/lint

format: ## format the C++ sources and the contract
	@scripts/lint --fix

docs: build ## regenerate the configuration and CLI references
	@$(PYTHON) scripts/generate_reference.py

##@ Longer tests
.PHONY: test-production test-hosts test-upgrade test-versions check-sanitizers test-sanitizers test-threads test-openapi test-grpc-examples test-console test-monitoring test-kubernetes soak

test-production: ## default timers, distant stores and cut zones, in real minutes; or only CASES="sentinel"
	@scripts/install-deps build test
	@scripts/build dev holdfastd holdfast holdfast_python_stubs
	@$(PYTEST) -q --numprocesses=$$(($(JOBS) / 4 + 1)) tests/production -k '$(CASES)'
	@$(if $(CASES),,tests/hosts/shops/run)

test-hosts: build ## the client libraries inside real frameworks and behind proxies, or only HOSTS="fastapi celery"
	@scripts/install-deps test proxies
	@tests/hosts/run $(HOSTS)
	@$(if $(HOSTS),,tests/clients/run $(LANGS) -- proxies.py -k proxies.py)

test-upgrade: ## the previous release's CLI, data and daemon against today's
	@scripts/install-deps build test
	@scripts/build dev holdfastd holdfast holdfast_python_stubs
	@previous=$$(scripts/build-previous); HOLDFAST_PREVIOUS_BIN=$$previous $(PYTEST) -q tests/upgrade

test-versions: ## conformance on newer Redis, Valkey, etcd and PostgreSQL; exclusion of other lock libraries
	@scripts/install-deps build test
	@scripts/build dev holdfastd holdfast holdfast_python_stubs conformance services
	@$(PYTEST) -v tests/versions

check-sanitizers: ## a daemon's start, load, drain and exit on every store, with AddressSanitizer and UndefinedBehaviorSanitizer
	@scripts/install-deps build test
	@scripts/build asan holdfastd holdfast
	@scripts/build dev holdfast_python_stubs
	@HOLDFAST_BIN=$$PWD/build-asan/bin $(PYTEST) -q tests/e2e/operations/clean_exit_test.py

test-sanitizers: ## `make test-all` without the libraries, with AddressSanitizer and UndefinedBehaviorSanitizer
	@scripts/install-deps build test
	@scripts/build asan all extended_programs
	@ctest --preset asan -j $$(($(JOBS) / 2))

test-threads: ## the event loop, the engine and the stores with ThreadSanitizer
	@scripts/install-deps build test
	@scripts/build tsan
	@ctest --preset tsan -j $$(($(JOBS) / 2))

test-openapi: build ## check the HTTP API against its OpenAPI document with schemathesis
	@tests/openapi/run

test-grpc-examples: build ## the examples of docs/grpc.md, also those that need Rust or grpcurl
	@scripts/install-deps test
	@scripts/test-grpc-examples

test-console: build ## drive the web console in Chromium
	@scripts/install-deps test console
	@tests/console/task test

test-monitoring: ## check the alerts and the dashboard against a real Prometheus
	@scripts/install-deps build test monitoring
	@scripts/build dev holdfastd holdfast_python_stubs
	@promtool test rules deploy/monitoring/alerts_test.yaml
	@$(PYTEST) -v tests/monitoring
	@$(PYTHON) tests/monitoring/scrape_time.py

test-kubernetes: $(if $(HOLDFAST_BIN),,image) ## run the image in real pods; HOLDFAST_BIN=build/bin skips its build
	@tests/kubernetes/with-cluster $(PYTEST) -v tests/kubernetes

soak: ## lock ever-new keys on every store for MINUTES=10; nothing may grow
	@scripts/install-deps build test
	@scripts/build dev holdfastd holdfast_python_stubs
	@$(PYTHON) tests/soak/soak.py --minutes='$(MINUTES)'

##@ Search for faults
.PHONY: sim model torture search-clients mutation fuzz

sim: ## the simulator, over SEEDS random schedules
	@scripts/build dev sim
	@HOLDFAST_SIM_SEEDS='$(SEEDS)' build/bin/tests/sim

model: ## check the model of failover, with and without each of its rules
	@scripts/install-deps model
	@$(PYTHON) tests/model/check

torture: ## break real stores and daemons, and check that no key has two holders
	@scripts/install-deps build test
	@scripts/build dev
	@tests/torture/search/run sentinel cluster --seeds=1-$(SEQUENCES)
	@tests/torture/search/run single address valkey redlock redlock-5 --seeds=1-$$(($(SEQUENCES) / 6 + 1))
	@tests/torture/search/run etcd zookeeper postgres postgres-sync pgbouncer --seeds=1-$$(($(SEQUENCES) / 6 + 1))
	@$(PYTHON) tests/torture/mixed.py
	@$(PYTHON) tests/torture/bursts.py
	@$(PYTHON) tests/torture/torture.py --failovers='$(FAILOVERS)' --replication=async --replication=acked:1 --replication=acked:2 --partitions=5 --leader-deaths=10

search-clients: build ## all client libraries under random faults, with LIBRARY_SEEDS=30 or 7-9
	@scripts/install-deps test
	@HOLDFAST_LIBRARY_SEEDS='$(LIBRARY_SEEDS)' tests/clients/run $(LANGS) -- -n 2 -k search_test

mutation: ## plant small faults one at a time; the tests must catch each
	@scripts/install-deps build test
	@scripts/build-hiredis
	@$(PYTHON) tests/mutation/run.py

fuzz: ## fuzz each parser, or only TARGETS="policy config", for SECONDS
	@scripts/fuzz '$(SECONDS)' $(TARGETS)

##@ Measure
.PHONY: bench bench-instructions bench-profile

bench: export HOLDFAST_BIN = build-dist/tree/bin
bench: ## the benchmarks
	@scripts/install-deps build test bench
	@scripts/build dev bench_programs
	@scripts/build-dist tree
	@build/bin/bench/speed_bench --json build/speed.json $(if $(COMPARE),--compare='$(COMPARE)')
	@for program in build/bin/bench/{scripts,stall,http,instructions,engine_instructions}_bench; do $$program; done
	@$(PYTHON) tests/bench/tenants/isolation.py
	@$(PYTHON) tests/bench/peers/consensus.py
	@$(PYTHON) tests/bench/peers/compare.py
	@$(PYTHON) tests/bench/postgres/compare.py
	@$(PYTHON) tests/bench/peers/libraries.py
	@$(PYTHON) tests/bench/peers/headline.py
	@$(PYTHON) tests/bench/peers/busy_key.py
	@$(PYTHON) tests/bench/peers/sidecars.py
	@$(PYTHON) tests/bench/peers/many_daemons.py

bench-instructions: ## whether a hot path costs more instructions than it did
	@scripts/install-deps build test bench
	@scripts/build dev bench_programs
	@$(PYTHON) tests/bench/instructions.py

bench-profile: ## where the time goes under each load; as root
	@scripts/install-deps build test perf
	@scripts/build dev bench_programs
	@scripts/build-dist tree
	@HOLDFAST_BIN=build-dist/tree/bin $(PYTHON) tests/bench/profile/where.py

##@ Other platforms
.PHONY: test-arm64 test-clang test-windows check-macos check-build

test-arm64: ## cross-build for arm64, and run the quick tests and the archive's and the image's checks under qemu
	@tests/platforms/arm64

test-clang: ## the tests of `make check`, built with clang
	@scripts/install-deps build test clang
	@scripts/build clang
	@ctest --preset clang -j $(JOBS)

test-windows: build ## the Go, Python, Node and C# libraries under Wine, or only LANGS="go node"
	@tests/platforms/windows $(LANGS)

check-macos: ## compile the C++ library for macOS
	@tests/platforms/macos

check-build: ## `make run`, the workflow's release build and the Dockerfile, each in a clean Debian; or only CASES="debian tests"
	@scripts/check-build $(CASES)

##@ Release
.PHONY: dist static image deb check-release check-dist check-image check-deb check-deploy lint-workflows

dist: ## the release: the archive and the Debian, Python and npm packages, in build-dist
	@scripts/build-dist

static: ## add the static command line to build-dist
	@scripts/build-dist static

image: ## the container image, without Docker
	@scripts/build-dist tree
	@scripts/build-image

deb: dist ## the Debian packages, which build-release/packages links to as well
	@rm -rf build-release/packages && mkdir -p build-release && ln -s ../build-dist build-release/packages

check-release: dist ## the end-to-end, library, upgrade and fault suites on the archive's programs, or only SUITES="e2e faults"
	@scripts/check-release $(SUITES)

check-dist: dist static ## use the artifacts on a bare glibc, in an empty root, in an empty venv and in an empty npm project
	@scripts/install-deps test python gdb
	@$(PYTEST) -v tests/dist

check-image: image ## run it as strictly as deploy/ does, and use it
	@scripts/check-image

check-deb: deb ## install, use, upgrade and purge them in a clean Debian
	@scripts/check-deb

check-deploy: ## check deploy/, and install the manifests and the chart on a real API server
	@scripts/install-deps build test deploy
	@scripts/build dev holdfastd holdfast holdfast_python_stubs
	@scripts/check-deploy
	@$(PYTEST) -v tests/deploy

lint-workflows: ## check the hosted workflow with actionlint
	@tools=$$(scripts/conda-env actionlint actionlint=1.7.12 shellcheck); PATH=$$tools/bin:$$PATH actionlint .github/workflows/*.yml
