# The two commands of the README are `make demo` and `make test`; docs/testing.md explains the tests.
# Some programs that unpack a ZIP drop the files' modes.
$(shell [ -x tools/setup.sh ] || grep -rlZ --exclude-dir=node_modules '^.!/' .ci tools docs examples chaos-tests deploy | xargs -0 chmod +x)
# Begins with the Node.js and Python that tools/setup.sh provides where the machine's are too old.
export PATH := $(shell bash -c '. tools/programs.sh && echo "$$PATH"')
# With CDPATH, a script's `cd` would print, or go to another folder. NODE_ENV would change what the tests build.
unexport CDPATH NODE_ENV
CARGO := tools/cargo.sh
TARGET := target/build
# Tests are selected from the whole workspace: a smaller selection has other features, and cargo would compile every
# dependency again for it.
CARGO_TEST := $(CARGO) test --locked --workspace
# The ignored tests are those that need root. They run where root may mount and make networks, and count as skipped elsewhere.
AS_ROOT = $(shell [ "$$(id -u)" = 0 ] && unshare --mount --net true 2>/dev/null && echo --run-ignored all)
NEXTEST = $(CARGO) nextest run --locked --workspace $(AS_ROOT)
# Programs run from copies, which a build beside a test does not replace. They are where plain cargo would put them.
BIN := target/debug
# BINARY=FILE gives the chaos tests another binary, such as target/pgo/roomkeeper.
CHAOS := $(if $(BINARY),ROOMKEEPER_BIN="$(abspath $(BINARY))" )$(BIN)/chaos-tests
WITH_SERVER := ROOMKEEPER_BIN="$(CURDIR)/$(BIN)/roomkeeper"
VITEST := $(WITH_SERVER) tools/npm.sh exec --no -- vitest run --config .config/vitest.config.ts
PYTHON := tools=$$(tools/python.sh) && $(WITH_SERVER) "$$tools/bin/python"
# ONLY=failed repeats the phases that have not passed in the last run.
PHASES := tools/phases.sh $(if $(filter failed,$(ONLY)),--only-failed)
DATA ?= roomkeeper-dev
DEV ?= --nodes 3 --port 7700 --data $(DATA) --apps examples/apps --restart-after 30s
# Without a SEED, the long runs draw their own.
SEED_IF_GIVEN := $(if $(SEED),--seed $(SEED))
TEST_SEED_IF_GIVEN := $(if $(SEED),TEST_SEED=$(SEED))
SEED ?= 1
DURATION ?= 60m
# The parts of vitest.config.ts, the longest first. TIER=all adds their slow files.
SDK_PARTS := sdk-others sdk-model sdk-client sdk-console sdk-examples sdk-scenarios
TIER ?= quick
# The test programs and the process tests of `make test`, which `make verify` need not repeat.
QUICK_TESTS := room protocol ring
FAILOVER_TESTS := smoke::failover::
PREVIOUS_RELEASE := d685c47
# CI's chaos scenarios with the production's timers. Together with `readers`, they catch most of the deliberate bugs. None needs root.
CI_SCENARIOS := kills apps chat upgrade
# Arguments of the short commands. They are not read from the environment, where NAME may be the machine's.
CRATE :=
TEST :=
NAME :=

.PHONY: demo check unit one ts scenario server harness build build-pgo build-profiling dist dist-npm dist-python dist-test dist-test-tools test verify ci test-all first-visit is-repository prepare format clippy lint programs rust rust-all doctests console web sdk sdk-all chaos-short licences dependencies \
	quick-programs rust-quick failover scenarios browser manual docs docs-test rustdoc chaos-ci chaos-readers \
	$(SDK_PARTS) python python-all centrifuge model chaos soak soak-clients timing compare sabotage fuzz fix

# A three-node cluster on this machine, with the example apps and the team chat; prints the addresses to open.
demo:
	@exec tools/demo.sh $(DEV)

# Clippy for one crate and its tests: make check CRATE=owner
check:
	@tools/crate.sh check "$(CRATE)"

# The unit tests of one crate: make unit CRATE=room NAME=successor
unit:
	@PROPTEST_RNG_SEED=$(SEED) tools/crate.sh unit "$(CRATE)" $(NAME)

# The tests of one program in a folder `tests`: make one TEST=gateway NAME=presence::
one: $(if $(filter e2e alerts,$(TEST)),server)
	PROPTEST_RNG_SEED=$(SEED) $(NEXTEST) --profile all --test $(or $(TEST),$(error name a test program, such as TEST=room)) $(NAME)

# One file of TypeScript tests: make ts TEST=rooms.test NAME="part of a title"
ts: is-repository server
	@$(WITH_SERVER) TEST_SEED=$(SEED) tools/ts-test.sh "$$TEST" "$$NAME"

# One chaos scenario: make scenario NAME=kills SEED=2
scenario: server harness
	rm -rf chaos-runs/scenario
	$(CHAOS) $(if $(NAME),run $(NAME) --seed $(SEED) --out chaos-runs/scenario $(ARGS),list)

# The debug binary. Naming one small test of its package gives the dependencies the features that they have in all tests.
server:
	$(CARGO_TEST) --test architecture --no-run
	install -CD -t $(BIN) $(TARGET)/debug/roomkeeper

# The program `chaos-tests`, likewise.
harness:
	$(CARGO_TEST) --test alerts --no-run
	install -CD -t $(BIN) $(TARGET)/debug/chaos-tests

# The optimised binary, to install and to measure; beside it what it is made of, as CycloneDX.
build:
	$(CARGO) build --locked --release --bin roomkeeper
	install -CD -t target/release $(TARGET)/release/roomkeeper
	tools/sbom.py target/release/roomkeeper >target/release/roomkeeper.cdx.json
	@echo "built target/release/roomkeeper"

# The binary of the packages. Profile-guided optimisation saves CPU time, and makes its build twice as long.
build-pgo:
	tools/pgo.sh target/pgo/roomkeeper
	@echo "built target/pgo/roomkeeper"

# A binary for work on speed, which is built sooner and counts its allocations.
build-profiling:
	$(CARGO) build --locked --profile profiling --bin roomkeeper --features count-allocations
	install -CD -t target/profiling $(TARGET)/profiling/roomkeeper
	@echo "built target/profiling/roomkeeper"

# The manual as a site, with search and the SDKs' references: open target/docs/index.html.
docs: is-repository rustdoc
	tools/site/build.sh

rustdoc:
	RUSTDOCFLAGS=--deny=warnings $(CARGO) doc --locked --no-deps --package roomkeeper-client

# Everything that a release publishes, in target/dist: docs/install.md lists it. Uses sudo for the image. BINARY=FILE packs that binary.
# This target and `dist-test` continue after an interruption.
dist: $(if $(BINARY),,build-pgo)
	tools/dist/all.sh "$(or $(BINARY),target/pgo/roomkeeper)" target/dist

# Only the npm packages, which need no Rust.
dist-npm:
	tools/dist/npm.sh target/dist

# Only the Python wheel, which needs no Rust.
dist-python:
	tools/dist/wheel.sh target/dist

# Installs and runs each package as a user would, in namespaces. Needs root.
dist-test: dist-test-tools dist
	tools/dist/test.sh target/dist

# Reports a missing tool before the hours of `dist`.
dist-test-tools:
	tools/dist/test.sh --prepare

# The newcomer's test. It needs neither Python nor nextest. tools/phases.sh explains `+` and `,`.
test:
	@echo "Checking the tools …" && tools/setup.sh test
	@TOOLS_CHECKED=yes SEED=$(SEED) $(PHASES) test quick-programs -- browser+rust-quick,failover,chaos-short,scenarios

# What every commit has to pass: `make test`, and then the linters, the type checks and the other tests.
# Clippy takes both cores, so it begins when the Rust tests of real processes are over.
verify: is-repository test
	@tools/setup.sh browser
	@TOOLS_CHECKED=yes SEED=$(SEED) $(PHASES) verify prepare programs+web -- \
		rust,doctests,lint+sdk-client,sdk-console,sdk-examples,python+sdk-others,sdk-model,licences,clippy

# What CI runs after `make verify`. The scenarios of `chaos-ci` have the production's timers, so they run alone.
ci: is-repository
	@tools/setup.sh browser
	@TOOLS_CHECKED=yes SEED=$(SEED) $(PHASES) ci quick-programs -- manual+chaos-readers chaos-ci

# Every test, with new seeds, also after a failure. The phases that `make verify` lacks come first, because they are the likeliest to fail.
test-all: is-repository
	@tools/setup.sh sdk
	@SEED=$$(od -An -N3 -tu4 /dev/urandom | tr -d ' ') DURATION=2m $(PHASES) --keep-going test-all prepare programs web -- \
		clippy+lint docs-test python-all,centrifuge,doctests+model chaos-short chaos soak soak-clients soak-browsers rust-all sdk-all dependencies

# Both commands of the README in a new Debian root, as an ordinary user with old tools. Needs root.
first-visit:
	tools/first-visit.sh

# The contributors' commands ask git for the project's files and its releases.
is-repository:
	@git rev-parse --git-dir >/dev/null 2>&1 || { echo "This command needs git and a clone. In an unpacked ZIP, only make demo, make test and make build work." >&2; exit 2; }

# The phases of `make test`. Each says what it has shown.
quick-programs:
	@echo "Compiling the tests; the first time, this takes a few minutes …"
	tools/npm.sh --version >/dev/null & $(CARGO_TEST) --test architecture --test e2e $(QUICK_TESTS:%=--test %) --no-run && wait $$!
	install -CD -t $(BIN) $(TARGET)/debug/roomkeeper $(TARGET)/debug/chaos-tests

rust-quick:
	PROPTEST_RNG_SEED=$(SEED) $(CARGO_TEST) --quiet $(QUICK_TESTS:%=--test %)
	@echo "Held: The rooms' state machine, the protocol and the hash ring passed their tests, with written and with random input."

failover: quick-programs
	$(CARGO_TEST) --test e2e $(FAILOVER_TESTS) | awk '{ print } /^test result: ok. [1-9]/ { passed = 1 } END { exit !passed }'
	@echo "Held: An owner without its followers acknowledged nothing. When an owner was killed, another node took over."

scenarios: quick-programs
	TEST_SEED=$(SEED) TEST_PART=scenarios $(VITEST)
	@echo "Held: The TypeScript SDK passed its scenarios against real nodes, offline and across failovers."

browser: quick-programs
	@if tools/browser.sh; then $(MAKE) --assume-old=quick-programs browsers-short; elif [ -n "$$CI" ]; then exit 1; \
	else echo "Skipped: No page ran in a browser. Install Chrome or Chromium, or name one in CHROMIUM, and run \`make test\` again."; fi

# Installs what later phases need while the compiler works. They wait for it, and say what is wrong where it failed.
# In CI, idle cores also build the release that `chaos-ci` upgrades.
prepare:
	tools/setup.sh browser
	cargo clippy --version >/dev/null && cargo fmt --version >/dev/null || rustup component add clippy rustfmt
	(tools/npm.sh --version && tools/python.sh) >/dev/null 2>&1 &
	([ -z "$$CI" ] || nice -n 19 tools/release-binary.sh $(PREVIOUS_RELEASE)) >/dev/null 2>&1 &

format:
	$(CARGO) fmt --all --check

clippy:
	$(CARGO) clippy --locked --workspace --all-targets -- -D warnings

# Needs the binary, from which docs/reference is generated.
lint: is-repository format programs
	tools/lint.sh
	tools/reference.py --check
	tools/figures.py --check

# Compiles all tests, with `roomkeeper` and `chaos-tests` as they use them.
programs:
	@echo "Compiling the tests; the first time, this takes several minutes …"
	$(CARGO_TEST) --no-run
	install -CD -t $(BIN) $(TARGET)/debug/roomkeeper $(TARGET)/debug/chaos-tests

# Unit and integration tests, and a few tests of real processes: those of .config/nextest.toml that `make test` has not run.
rust:
	PROPTEST_RNG_SEED=$(SEED) $(NEXTEST) -E 'not ($(foreach name,$(QUICK_TESTS),binary($(name)) or) test(/^$(FAILOVER_TESTS)/))'

rust-all:
	PROPTEST_RNG_SEED=$(SEED) $(NEXTEST) --profile all

doctests:
	RUSTDOC="$(CURDIR)/tools/rustdoc.sh" $(CARGO_TEST) --doc --quiet

# Builds what the binary contains after a change in clients/: clients/console/dist and clients/typescript/bundle. The
# result is committed.
console:
	tools/npm.sh run bundle --workspaces --if-present

# Builds the npm packages, and checks their types.
web:
	tools/npm.sh run build
	tools/npm.sh run check

# Tests them, with Node.js and Chromium against real nodes.
sdk: $(SDK_PARTS)

$(SDK_PARTS): sdk-%: programs web
	tools/setup.sh browser
	$(TEST_SEED_IF_GIVEN) TEST_PART=$* $(VITEST) --mode $(TIER)

sdk-all:
	tools/setup.sh sdk
	tools/python.sh >/dev/null
	$(MAKE) --keep-going --jobs=2 --output-sync=target sdk TIER=all

# The Python package and its example. `python-all` adds the installed wheel across a killed owner, and Centrifugo's `cent`.
python: programs
	$(PYTHON) -m pytest --quiet clients/python -m "not slow"

python-all: programs
	$(PYTHON) -m pytest --quiet clients/python

# centrifuge-python's own tests, against three nodes.
centrifuge: programs
	$(PYTHON) tools/centrifuge-suite.py

# The model test with new seeds: make model DURATION=30m. REPLAY runs the sequence that a failure printed.
model: programs
	tools/npm.sh run build -w clients/typescript
	$(TEST_SEED_IF_GIVEN) MODEL_DURATION=$(DURATION) MODEL_REPLAY='$(REPLAY)' $(VITEST) --mode all --project model model.test

# One chaos scenario, which needs no root.
chaos-short: quick-programs
	rm -rf chaos-runs/short
	$(CHAOS) suite smoke --seed $(SEED) --out chaos-runs/short
	@echo "Held: Owners, and then all nodes, were killed under load. No acknowledged message was lost, repeated or reordered."

chaos-ci: quick-programs
	rm -rf chaos-runs/ci
	release=$$(tools/release-binary.sh $(PREVIOUS_RELEASE)) && \
		$(CHAOS) suite $(CI_SCENARIOS) --release "$$release" --seed $(SEED) --out chaos-runs/ci

chaos-readers: quick-programs
	rm -rf chaos-runs/readers
	$(CHAOS) suite readers --seed $(SEED) --out chaos-runs/readers

# The `console` blocks and the links of the manual.
manual: quick-programs
	tools/npm.sh run build
	TEST_PART=others $(VITEST) --mode all manual.test

# The site of `make docs` in Chromium.
docs-test: docs
	tools/setup.sh browser
	TEST_PART=site $(VITEST) --mode all

# Pages in Chromium under faults: five rounds, or as long as asked, as in make soak-browsers DURATION=20m SEED=7
.PHONY: browsers-short soak-browsers
browsers-short: override DURATION = 0s
browsers-short soak-browsers: quick-programs
	tools/setup.sh browser
	TEST_PART=browsers TEST_SEED=$(SEED) BROWSERS_DURATION=$(DURATION) $(VITEST)
	@echo "Held: Pages in a browser left a frozen node and a killed one, and showed every message once."

licences:
	tools/dependencies.sh --licences

# Licences and known vulnerabilities of what Roomkeeper is built from.
dependencies:
	tools/dependencies.sh

# Every scenario, once: about 20 minutes. Needs root for partitions, power cuts and disk faults; skips them without. The first run
# also builds the release that the scenario `upgrade` starts from.
chaos: programs
	rm -rf chaos-runs/suite
	release=$$(tools/release-binary.sh $(PREVIOUS_RELEASE)) && \
		$(CHAOS) suite --release "$$release" $(SEED_IF_GIVEN) --out chaos-runs/suite

# Faults at random for as long as asked: make soak DURATION=60m
soak: programs
	rm -rf chaos-runs/soak
	$(CHAOS) soak --duration $(DURATION) $(SEED_IF_GIVEN) --out chaos-runs/soak

# Twenty clients with outboxes, in Rust and TypeScript, under faults at random: make soak-clients DURATION=30m
soak-clients: programs
	tools/npm.sh run build
	rm -rf chaos-runs/soak-clients
	$(CHAOS) run mix --duration $(DURATION) --clients 20 $(SEED_IF_GIVEN) --out chaos-runs/soak-clients

# How long clients wait, in a release build: about fifteen minutes.
timing:
	$(CARGO) build --locked --release --bin roomkeeper
	$(CARGO) run --locked --release -p chaos-tests --bin chaos-tests -- timing

# Roomkeeper, NATS JetStream and Redis in turns, and the trials: several hours. ARGS=--help lists the flags, and docs/benchmarks.md
# says how to renew the manual's figures. BINARY names a Roomkeeper binary to measure instead of a new release build.
# ARGS=--real-users measures a chat's users instead, in turns with ejabberd where Debian's can be fetched.
compare: $(if $(BINARY),,build)
	$(CARGO) build --locked --profile profiling --bin comparison --bin chaos-tests
	install -CD -t target/profiling $(TARGET)/profiling/comparison $(TARGET)/profiling/chaos-tests
ifeq ($(filter --real-users,$(ARGS)),)
	@NATS_SERVER=$$(tools/peer.sh nats-server) && REDIS_SERVER=$$(tools/peer.sh redis-server) && export NATS_SERVER REDIS_SERVER && \
		exec target/profiling/comparison $(if $(BINARY),--binary "$(BINARY)") $(ARGS)
else
	tools/npm.sh run build -w clients/typescript -w tools/comparison/users
	@NODE=$$(tools/npm.sh exec --no -- node -p process.execPath) && export NODE && \
		if peer=$$(tools/peer.sh ejabberd); then export EJABBERD="$$peer"; else echo "Measuring without ejabberd." >&2; fi && \
		exec target/profiling/comparison $(if $(BINARY),--binary "$(BINARY)") $(ARGS)
endif
	tools/figures.py

# Every bug that can be put in on purpose has to be caught. The program that has them is set aside, and the real one put
# back in its place.
sabotage:
	$(CARGO_TEST) --test architecture --features roomkeeper/sabotage --no-run
	install -D $(TARGET)/debug/roomkeeper $(BIN)/roomkeeper-with-bugs
	$(MAKE) server harness
	rm -rf chaos-runs/sabotage
	$(CHAOS) sabotage --program $(BIN)/roomkeeper-with-bugs --seed $(SEED) $(BUGS)

# Each fuzz target for five minutes, or some of them: make fuzz FUZZ_TARGETS="frame row" FUZZ_SECONDS=60
fuzz:
	tools/fuzz.sh $(FUZZ_TARGETS)

fix:
	$(CARGO) fmt --all
	$(CARGO) clippy --workspace --all-targets --fix --allow-dirty
	tools/lint.sh --fix
	$(MAKE) programs
	tools/reference.py
	tools/figures.py
