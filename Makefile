# assent: the commands a person types.  `make help` lists the main ones, and docs/internals/testing.md the others.
# CMake presets do the building.
SHELL := /bin/bash
.SHELLFLAGS := -eu -o pipefail -c
.DEFAULT_GOAL := help
# No target is a file.
TARGETS := $(shell sed -n 's/^\([a-z][a-z/-]*\):.*/\1/p' Makefile)
.PHONY: $(TARGETS)

JOBS ?= $(shell nproc)
# Tests wait about as much as they compute.  More jobs cost time, because a slowed test polls and heartbeats for longer.
TEST_JOBS ?= $(shell echo $$((2 * $(JOBS) + 1)))
FUZZ_SECONDS ?= 60
JEPSEN_SECONDS ?= 60
JEPSEN_JOBS ?= 5
JEPSEN_FAULTS ?= kill,stop,pause partition,packet,refuse,clock power,full,eio,slow,hang flip,member,install,empty
JEPSEN_OUT ?= jepsen-runs
WORKLOAD ?= bank
FAULTS ?= kill
BREAK_SECONDS ?= 30
TRANSFERS ?= 100000
DAMAGES ?= 1000
SOAK_SECONDS ?= 600
SEATA_SECONDS ?= 120
SIM_SEEDS ?= 20000
SHRINK_SECONDS ?= 60
ASSERT_SEEDS ?= 1000
LOCAL ?= .local
PORT ?=
SECURE ?=
INTEGRATION ?=
NAME ?= order
KILL ?= yes
OPTIONS ?=
DTM ?=
THAN ?=
PARTS ?=
IMAGE ?= assent
RELEASE := build/release
CTL := $(RELEASE)/client/ctl/assentctl
UP = $(CTL) local up --dir $(LOCAL) $(if $(PORT),--port $(PORT)) --grpc-port 36790 --seata-port 8091 $(if $(SECURE),--secure)
DEMO = $(RELEASE)/client/demo/assent-demo
ON = --endpoints $$($(CTL) local endpoints --dir $(LOCAL)) --state $(LOCAL)/nodes.json --ctl $(CTL)
ASSENTD := $(abspath $(RELEASE)/node/assentd)
# Each program finds the assentd of its own build.
unexport ASSENTD

say = @printf '\n== %s\n' $(1)
preset = cmake --preset $(1) -DCMAKE_MESSAGE_LOG_LEVEL=NOTICE >/dev/null
progress = NINJA_STATUS='[%f/%t %es] ' ninja -C build/$(1) -j $(JOBS)

help:
	@sed -n 's/^\([a-z-]*\):.*## /\1 /p' Makefile | while read -r target text; do \
	  printf '  make %-16s ' "$$target"; fold -s -w 56 <<<"$$text" | sed '2,$$s/^/                        /; s/ *$$//'; done
	@printf '\n%s\n' 'docs/internals/testing.md lists the other targets, and the values of PART.'

setup:
	@deploy/setup.sh

build: setup ## build everything, optimised, in build/release
	$(call say,"building build/release")
	@$(call preset,release)
	@$(call progress,release)

# What `up` and `demo` run, and no more: a tenth of everything.  Demonstrations with databases need their servers too.
programs:
	@deploy/setup.sh build guard $(if $(filter %-db,$(NAME)),databases)
	$(call say,"building the programs in $(RELEASE)")
	@$(call preset,release)
	@$(call progress,release) assentd assentctl assent-demo assent-example-transfer

up: programs ## build, start three nodes and run a transfer that survives a leader failure (PORT=9080: other ports; SECURE=1: TLS and authentication)
	$(call say,"starting three nodes on 127.0.0.1 (state in $(LOCAL)/)")
	@$(UP)
	$(call say,"a transfer between two banks; the leader is killed in the middle")
	@$(DEMO) transfer --kill-leader $(ON)
	$(call say,"the running cluster")
	@$(UP)
	@all=$$($(CTL) local endpoints --dir $(LOCAL)); one=$${all%%,*}; two=$${all#*,}; two=$${two%%,*}; \
	case $$all in https:*) ca=$(abspath $(LOCAL))/certs/ca.pem; curl="curl -s --cacert $$ca$(if $(SECURE), --oauth2-bearer \$$ASSENT_TOKEN)";; \
	*) ca=; curl='curl -s'; one=http://$$one; two=http://$$two;; esac; \
	printf '%s\n' '' "Next: open $$one/ in a browser, or" \
	  "$${ca:+  export ASSENT_CA_FILE=$$ca}" \
	  "$(if $(SECURE),  export ASSENT_TOKEN=\$$(cat $(abspath $(LOCAL))/admin-token))" \
	  "  $$curl $$one/api/v1/cluster" \
	  "  $$curl -X POST $$two/api/v1/lamport/tick" \
	  "$$([ "$$one" = http://127.0.0.1:8080 ] || echo "  export ASSENT_ENDPOINTS=$$all")" \
	  '  $(CTL) status' \
	  '  $(CTL) txn list' \
	  '  tail $(LOCAL)/node-1.log' \
	  'To stop the cluster: make down' | sed '/^$$/{1!d}'

demo: programs ## run a demonstration (NAME=order) on the local cluster and kill the leader (KILL= keeps it)
	@$(UP) >/dev/null
	@$(DEMO) run $(NAME) $(if $(KILL),--kill-leader) $(OPTIONS) $(ON)

down: ## stop the local cluster and keep its data
	@if [ -x $(CTL) ]; then $(CTL) local down --dir $(LOCAL); else echo "no cluster is running: nothing has been built"; fi

# Each run of ctest ends with its own closing lines; the summary then names what failed or was skipped in any of them.
run_tests = tests/summary/run.sh build/$(1) --progress -j $(TEST_JOBS)
summarize = tests/summary/summary.py $(1:%=build/%/results.xml)

configure-dev:
	@deploy/setup.sh build guard test
	@$(call preset,dev)

# build_tests(SELECTION): the product, and the programs of the selected tests.  In CI, a test that does not compile fails
# the pass but does not keep the others from running.
define build_tests
printf '\n== building build/dev (address and undefined behaviour sanitizers)\n'; \
$(call progress,dev) -k 0 tested_programs; \
$(call progress,dev) -k 0 $$(ctest --test-dir build/dev -N $(1) 2>/dev/null | sed -n 's|^ *Test *.[0-9]*: |test_prep/|p') || \
  $(if $(CI),status=1,exit); \
printf '\n== running the tests\n'
endef

# run_pass(SELECTION)
run_pass = @status=0; $(call build_tests,$(1)); $(call run_tests,dev) $(1) || status=1; $(call summarize,dev); exit $$status

# run_pass_with_threads(SELECTION): the tests of threads run beside the others, because alone they leave a core idle.
define run_pass_with_threads
@status=0; $(call build_tests,$(1)); \
  $(call run_tests,thread) -j 1 -L threads >build/thread/results.txt 2>&1 & \
  trap 'kill $$!' INT; $(call run_tests,dev) $(1) || status=1; \
  wait $$! || status=1; \
  printf '\n== the tests of threads with the thread sanitizer\n'; cat build/thread/results.txt; \
  $(call summarize,dev thread); exit $$status
endef

build-thread: configure-dev
	$(call say,"building build/thread (thread sanitizer)")
	@$(call preset,thread)
	@$(call progress,thread) -k 0 threads_tests $(if $(CI),|| true) # in CI, a missing program fails its test

build-plain: configure-dev
	@deploy/setup.sh integration
	$(call say,"building build/plain (the server for the tests of the libraries)")
	@$(call preset,plain)
	@$(call progress,plain) assentd assentctl assent-demo assent-example-transfer

check: configure-dev ## run the unit and state machine tests (under two minutes once built)
	$(call run_pass,-L '^unit$$')

test: configure-dev ## run the unit tests, the fuzzers' corpora, the manual's checks, short simulations and a few real clusters (under five minutes once built)
	$(call run_pass,-L '^quick$$')

test-integration: build-plain build-thread ## run the other tests: more simulations, clusters under faults, each database, threads, the libraries, brokers, the console and earlier releases
	$(call run_pass_with_threads,-LE '^(quick|slow)$$')

# The part of `make test-integration` that needs only a compiler, Python and database servers.
test-server: build-thread
	$(call run_pass_with_threads,-LE '^(quick|integration|slow)$$')

test-slow: build-plain
	@deploy/setup.sh slow
	@$(call progress,dev)
	$(call run_pass,-L '^slow$$')

# The scripts of these targets need the Python packages of the tests.
WITH_PYTHON := test-brokers figures bench/outbox bench/broker-sagas broker-sagas faults/outbox
$(WITH_PYTHON): python-environment
$(WITH_PYTHON): private export PATH := $(abspath $(RELEASE))/python/venv/bin:$(PATH)

python-environment:
	@deploy/setup.sh build guard test
	@tests/python/environment.sh $(RELEASE)

test-alerts: build
	@deploy/setup.sh integration
	@tests/deploy/live_alerts.py $(RELEASE)

test-brokers: build
	@deploy/setup.sh integration
	@tests/brokers/kafka_cluster.py $(RELEASE)

test-application: export APPLICATION_TESTS = $(value TESTS)
test-application: programs
	@deploy/setup.sh integration
	@tests/applications/compare.py $(RELEASE) build '$(APP)' "$$APPLICATION_TESTS" $(OPTIONS)

test-thread: build-thread
	@status=0; $(call run_tests,thread) -L threads || status=1; $(call summarize,thread); exit $$status

figures: ## measure all figures of docs/operate/performance.md (two hours on an idle machine; PARTS=sustained; BENCH_SECONDS=20; DTM_SERVER=/path/to/dtm)
	@deploy/setup.sh build guard test integration
	@$(call preset,release)
	@$(call progress,release) assentd assentctl assent-demo assent-bench failover-probe
	@tests/bench/figures.py $(RELEASE) $(PARTS) $(addprefix --seconds ,$(BENCH_SECONDS))

bench: bench/$(or $(PART),requests) ## measure the short loads of make figures (minutes, on an idle machine; PART= selects another benchmark)

bench/requests: setup
	@$(call preset,release)
	@$(call progress,release) assentd assent-bench
	@tests/bench/figures.py $(RELEASE) requests

bench/peers: build
	@$(RELEASE)/tests/bench/assent-bench peers $(addprefix --dtm ,$(DTM))

bench/compare: build
	@$(RELEASE)/tests/bench/assent-bench compare --than $(THAN)

bench/capacity: build
	@$(RELEASE)/tests/bench/assent-bench capacity
	@$(RELEASE)/tests/bench/assent-bench scale-out

bench/failover: build
	@$(call progress,release) failover-probe
	@tests/bench/failover/run.py $(RELEASE)

bench/orders: programs
	@deploy/setup.sh integration
	@tests/bench/orders/run.py $(RELEASE) $(OPTIONS) $(addprefix --seconds ,$(BENCH_SECONDS))

bench/processes: programs
	@deploy/setup.sh integration
	@tests/bench/orders/process_costs.py $(RELEASE) $(OPTIONS) $(addprefix --seconds ,$(BENCH_SECONDS))

# The previous release, optimised like this one.
PREVIOUS := $(shell sed -n 's/^previous_release=//p' tests/lint/run.sh)
build/previous-$(PREVIOUS)/build/release/node/assentd:
	@mkdir -p build/previous-$(PREVIOUS)
	@git archive $(PREVIOUS) | tar -x -C build/previous-$(PREVIOUS)
	@cd build/previous-$(PREVIOUS) && $(call preset,release) -DASSENT_TESTS=OFF && $(call progress,release) assentd

bench/targets: setup build/previous-$(PREVIOUS)/build/release/node/assentd
	@$(call preset,release)
	@$(call progress,release) assentd assentctl assent-bench
	@tests/bench/orders/targets.py $(RELEASE) build/previous-$(PREVIOUS)/build/release $(OPTIONS)

bench/outbox: build
	@deploy/setup.sh integration
	@tests/bench/outbox.py $(RELEASE)

bench/broker-sagas: programs
	@deploy/setup.sh integration
	@python3 tests/bench/broker_sagas.py $(RELEASE) $(addprefix --seconds ,$(BENCH_SECONDS))

bench/move: build
	@tests/bench/move.py $(RELEASE)

step-chain: programs
	@deploy/setup.sh integration
	@tests/conformance/faults.py $(RELEASE) go java python typescript

conformance: programs
	@deploy/setup.sh integration
	@tests/conformance/run.py $(RELEASE) go java python typescript --complete

broker-sagas: programs
	@deploy/setup.sh integration
	@tests/java/java.py $(RELEASE) build/java brokers 10000

faults: faults/$(or $(PART),short) ## inject faults into three nodes for 30 s and check the history (WORKLOAD=bank FAULTS=kill; PART= selects a longer run)

faults/short: setup
	@$(call preset,release)
	@$(call progress,release) assentd assent-jepsen $(if $(SECURE),assentctl)
	@$(if $(SECURE),jepsen/tools/secure.sh $(RELEASE) $(JEPSEN_OUT)/secure)
	@$(RELEASE)/jepsen/harness/assent-jepsen --workload $(WORKLOAD) --faults $(FAULTS) --seconds $(BREAK_SECONDS) \
	  --fault-ms 2000 --assentd $(ASSENTD) --out $(JEPSEN_OUT) $(if $(SECURE),--secure $(JEPSEN_OUT)/secure) \
	  $(if $(filter 0,$(shell id -u)),,--loopback)

faults/soak: build
	@SECURE=$(SECURE) JOBS=$(JEPSEN_JOBS) jepsen/matrix.sh $(RELEASE) $(JEPSEN_OUT) $(SOAK_SECONDS) \
	  all

faults/museum: build
	@JOBS=$(JEPSEN_JOBS) jepsen/museum.sh $(RELEASE) $(JEPSEN_OUT)

faults/damage:
	@deploy/setup.sh build guard
	@$(call preset,release)
	@$(call progress,release) assentd assentctl
	@jepsen/damage/run.py $(RELEASE) --damages $(DAMAGES) $(if $(SEED),--seed $(SEED)) --out $(JEPSEN_OUT)

faults/move: programs
	@jepsen/move.py $(RELEASE)

faults/outbox: build
	@deploy/setup.sh integration
	@for database in postgresql mariadb $(if $(ASSENT_MYSQLD),mysql); do for broker in kafka rabbitmq; do \
	  echo "$$database, $$broker"; \
	  jepsen/senders/run.py $(RELEASE) --database $$database --broker $$broker --rounds $(or $(ROUNDS),3) || exit; done; done

faults/seata: build
	@for client in io.seata:1.4.2 io.seata:1.8.0 org.apache.seata:2.6.0; do \
	  tests/seata/seata.py $(RELEASE) build/seata --client $$client; done
	@tests/seata/seata.py $(RELEASE) build/seata --load $(SEATA_SECONDS)

jepsen: build ## run every Jepsen-style workload under every fault class (half an hour, as root; results in jepsen-runs/; SECURE=1)
	@SECURE=$(SECURE) JOBS=$(JEPSEN_JOBS) jepsen/matrix.sh $(RELEASE) $(JEPSEN_OUT) $(JEPSEN_SECONDS) $(JEPSEN_FAULTS)

money:
	@deploy/setup.sh build guard test
	@$(call preset,release)
	@$(call progress,release) assentd assent-jepsen
	@jepsen/money.py $(RELEASE) --transfers $(TRANSFERS) --out $(JEPSEN_OUT)

sim: sim/$(or $(PART),seeds) ## run the simulator with SIM_SEEDS (20000) seeds (PART= selects another use)

sim/seeds: build
	@$(RELEASE)/tests/sim/assent-sim --seeds $(SIM_SEEDS)
	@$(RELEASE)/tests/sim/assent-sim-restores $(SIM_SEEDS)

sim/shrink: build
	@$(RELEASE)/tests/sim/assent-sim --shrink $(SEED) --within $(SHRINK_SECONDS)

sim/marks: build
	@$(RELEASE)/tests/sim/assent-sim --seeds $(SIM_SEEDS) --marks

sim/asserts: setup
	@JOBS=$(JOBS) tests/sim/asserts.sh build/asserts $(ASSERT_SEEDS)

bench/% faults/% sim/%:
	@echo "make $(@D) has no PART=$*; it has: $(patsubst $(@D)/%,%,$(filter $(@D)/%,$(TARGETS)))" >&2; exit 2

lint: setup ## run all linters on all sources (minutes)
	@tests/lint/run.sh build/lint $(JOBS)

lint-new:
	@deploy/setup.sh build guard test integration check
	@$(call preset,dev)
	@tests/lint/run.sh --new build/dev $(JOBS)

# Real processes count too: assentd ends by SIGTERM in most tests, and writes its counts then; one that is killed does
# not.  A line with an assertion is not counted: its other branch is what must never be taken.  The judge's figure stands
# apart from the product's: what reads, checks and draws histories.  What asks and breaks runs for minutes: make jepsen.
GCOVR := gcovr --root . --exclude '.*/example/.*' \
  --exclude-lines-by-pattern '.*\bassert\(.*' --exclude-unreachable-branches --gcov-ignore-parse-errors \
  -j $(JOBS) --object-directory build/coverage
COVERED_PRODUCT := (include|common|raftlog|statemachine|node|client)/
COVERED_JUDGE := jepsen/(history|checkers|tools|harness/(judge|report))

coverage: setup
	$(call say,"building build/coverage")
	@$(call preset,coverage)
	@$(call progress,coverage)
	@find build/coverage -name '*.gcda' -delete
	@ctest --test-dir build/coverage -j $(JOBS) --output-on-failure --progress
	@$(GCOVR) --filter '$(COVERED_PRODUCT)' --filter '$(COVERED_JUDGE)' --json build/coverage/all.json build/coverage
	$(call say,"the product")
	@gcovr --root . -a build/coverage/all.json --filter '$(COVERED_PRODUCT)' --txt build/coverage/lines.txt --print-summary
	$(call say,"the history checkers")
	@gcovr --root . -a build/coverage/all.json --filter '$(COVERED_JUDGE)' --txt build/coverage/judge.txt --print-summary
	@echo "file by file: build/coverage/lines.txt, build/coverage/judge.txt"

fuzz: setup
	@$(call preset,fuzz)
	@$(call progress,fuzz)
	@failed=; for fuzzer in $$(find build/fuzz/tests/fuzz -maxdepth 1 -type f -executable -name 'fuzz_*' | sort); do \
	  name=$${fuzzer##*/}; \
	  printf '\n== %s, %s s\n' $$name $(FUZZ_SECONDS); \
	  mkdir -p build/fuzz/found/$$name; \
	  seeds=$$(ls -d tests/fuzz/corpus/$$name 2>/dev/null || true); \
	  $$fuzzer -max_total_time=$(FUZZ_SECONDS) -print_final_stats=1 -rss_limit_mb=2048 -timeout=10 \
	    -artifact_prefix=build/fuzz/found/$$name- build/fuzz/found/$$name $$seeds \
	    >build/fuzz/found/$$name.log 2>&1 && tail -n 6 build/fuzz/found/$$name.log || \
	    { tail -n 60 build/fuzz/found/$$name.log; failed="$$failed $$name"; }; \
	done; [ -z "$$failed" ] || { echo "found something:$$failed (inputs and logs in build/fuzz/found)"; exit 1; }

reference: programs
	@tests/docs/reference.py --write . $(RELEASE)

site: ## build the manual as a site in build/site/html, with search and the libraries' references
	@python3 -B deploy/site/build.py build/site

LIST_NEW_C := tests/lint/new_files.py | grep '\.[ch]$$' | grep -vE '^tests/released/[0-9a-f]{7}/'

format-check:
	@$(LIST_NEW_C) | xargs -r -d '\n' clang-format-22 --dry-run -Werror
	@echo "every new file is formatted"

format:
	@$(LIST_NEW_C) | xargs -r -d '\n' clang-format-22 -i

install: ## build and install programs, libraries, headers and manual pages (DESTDIR)
	@deploy/setup.sh build guard
	$(call say,"building what is installed in $(RELEASE)")
	@$(call preset,release)
	@$(call progress,release) product
	@cmake --install $(RELEASE)

package: ## build Debian packages in build/packages
	@deploy/setup.sh build guard package
	$(call say,"building and packing in build/package")
	@deploy/debian/build.sh build/package build/packages $(JOBS)

dist: ## build the archive, the wheel, the npm packages, the jar, the image and the site in build/dist (PARTS=archive: only some)
	@deploy/setup.sh build guard dist
	$(call say,"building the programs in $(RELEASE)")
	@$(call preset,release)
	@$(call progress,release) assentd assentctl assent-demo
	$(call say,"packing them")
	@IMAGE='$(IMAGE)' python3 -B deploy/dist/build.py $(RELEASE) build/dist $(PARTS)

image:
	@$(MAKE) --no-print-directory dist PARTS=image

test-dist: dist
	@deploy/setup.sh databases roots
	@tests/packages/base_root.sh trixie $(abspath build/distros/trixie)
	@tests/packages/dist.py build/dist build/distros/trixie
	@for project in tests/projects/*/run; do printf '\n== %s\n' $$project; $$project $(abspath build/dist); done

test-packages: package
	@tests/packages/root.sh build/packages build/package/root
	@tests/packages/boot.sh build/packages build/package/root

test-distros:
	@deploy/setup.sh package
	@tests/packages/distros.sh build/distros

clean: down ## delete the builds and the local cluster's data
	@rm -rf build $(LOCAL)
