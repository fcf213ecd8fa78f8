# The commands for developers and users. The scripts in scripts/ do the work.
#
#   make demo     start a Kubernetes cluster with ironlb on this machine, and stop a node
#   cargo test    run the tests that need neither root nor the lab
#   make test     run the tests without a site, and the main paths on one site
#   make test-all run every test
#   make help     list all commands

SHELL := /bin/bash
.SHELLFLAGS := -euo pipefail -c
.DEFAULT_GOAL := help
MAKEFLAGS += --no-print-directory
.NOTPARALLEL:

CACHE := $(or $(XDG_CACHE_HOME),$(HOME)/.cache)/ironlb

# Programs that scripts/prerequisites.sh installed.
export PATH := $(or $(CARGO_HOME),$(HOME)/.cargo)/bin:$(PATH):/usr/local/sbin:/usr/sbin:/sbin
export CARGO_TERM_PROGRESS_WHEN ?= auto
# Incremental compilation slows down a first build, and needs gigabytes. Set CARGO_INCREMENTAL=1 if you run make after each change.
export CARGO_INCREMENTAL ?= 0
# Property tests try the same cases each time, so that a commit passes everywhere or nowhere. `make soak` and the weekly workflow try new ones.
export PROPTEST_RNG_SEED ?= 1
# `make test-all KUBERNETES=1.31` chooses another version than the default (scripts/programs.sh).
export KUBERNETES
LAB_IMAGES = image/lab
# After `sudo make`, root must own no build files in the clone of a user.
ifdef SUDO_UID
# Without spaces, because the functions of make split a path there.
export CARGO_TARGET_DIR ?= $(CACHE)/target$(subst $() ,-,$(subst /,-,$(CURDIR)))
LAB_IMAGES = $(CARGO_TARGET_DIR)/image/lab
export IRONLB_IMAGES ?= $(abspath $(LAB_IMAGES))
endif
RELEASE_IMAGES = $(abspath $(dir $(LAB_IMAGES))bench)
ARM64_IMAGES = $(abspath $(dir $(LAB_IMAGES))test-arm64)
# `make demo KEEP=1` does not remove the cluster.
export KEEP
# If no site can run on this machine, `make demo` and `make test` do what they can without one. So does `make test` if it cannot download
# Kubernetes. IRONLB_REQUIRE_SITE=1 forbids both.
WHY_NO_SITE = $(shell KUBERNETES='$(KUBERNETES)' scripts/platform.sh)
test-rest test-all demo-recording: export IRONLB_REQUIRE_SITE = 1

PART := scripts/part.sh
LAB_PROGRAMS := kubernetes etcd helm
# An exit status of scripts/programs.sh.
DOWNLOAD_FAILED := 69
# The programs that `make lab-images` builds. `cargo run --package` would compile the dependencies again, with other features.
BUILT = $(or $(CARGO_TARGET_DIR),target)/debug

# `## text` after a target is its description, and `##@ text` is a heading. These targets come first, in this order.
MAIN_TARGETS := demo test check

.PHONY: help
help:
	@awk -F ':.*## ' -v main='$(MAIN_TARGETS)' ' \
	    /^##@ / { others = others "\n" substr($$0, 5) "\n" } \
	    /^[a-z0-9-]+:.*## / { \
	        line[$$1] = sprintf("  make %-15s %s\n", $$1, $$2); \
	        if (!index(" " main " ", " " $$1 " ")) others = others line[$$1] \
	    } \
	    END { \
	        print "Start here"; \
	        for (i = 1; i <= split(main, names, " "); i++) printf "%s", line[names[i]]; \
	        printf "%s", others \
	    }' $(MAKEFILE_LIST)

##@ Prerequisites

.PHONY: root platform platform-site machine
.PHONY: prerequisites prerequisites-small prerequisites-build prerequisites-image prerequisites-lab prerequisites-rest prerequisites-fuzz
prerequisites: platform-site prerequisites-build prerequisites-lab ## install missing Debian packages and Rust
prerequisites-small: platform
	@scripts/prerequisites.sh small
prerequisites-build:
	@scripts/prerequisites.sh build
prerequisites-image:
	@scripts/prerequisites.sh image
prerequisites-lab: root
	@scripts/prerequisites.sh lab
prerequisites-rest: platform-site
	@scripts/prerequisites.sh rest
prerequisites-fuzz:
	@scripts/prerequisites.sh fuzz
platform:
	@scripts/platform.sh >/dev/null
platform-site:
	@IRONLB_REQUIRE_SITE=1 scripts/platform.sh
test-rest test-all test-lab test-e2e soak: SITES = $(if $(ONLY),,several)
machine: prerequisites
	@scripts/machine.sh $(SITES)
root:
	@$(if $(filter 0,$(shell id -u)),,$(error This needs root, because it makes network namespaces. Run `sudo make $(strip $(MAKECMDGOALS) $(MAKEOVERRIDES))`))

##@ Checks and generated files

# The checks need neither root nor a network.
.PHONY: check fmt linters clippy purity tidy docs crds-diff chart
check: prerequisites-build fmt linters clippy purity tidy docs crds-diff chart ## format, lints, spelling, links, dependencies between crates, docs, generated files, chart

fmt:
	@$(PART) 'format' cargo fmt --all --check

linters:
	@$(PART) 'shell scripts' scripts/linters.sh shell
	@$(PART) 'Python scripts' scripts/linters.sh python
	@$(PART) 'spelling' scripts/linters.sh spelling
	@$(PART) 'links of the pages and of the site' scripts/linters.sh links
	@$(PART) 'workflows' scripts/linters.sh workflows

clippy:
	@$(PART) 'clippy' scripts/lint.sh clippy

purity:
	@$(PART) 'dependencies and purity of crates' scripts/purity.py
	@$(PART) 'dependencies and purity: workspaces that must fail' scripts/purity.py --fixtures tests/fixtures/purity

tidy:
	@$(PART) 'house rules' scripts/tidy.py

docs:
	@$(PART) 'docs' scripts/lint.sh docs

# `make generate` writes the files in crds/. This target only compares them.
crds-diff:
	@$(PART) 'CRDs are up to date' scripts/crds.sh --check

chart:
	@$(PART) 'table of values is up to date' scripts/values.py --check
	@$(PART) 'chart' scripts/chart.sh

RUST = $(shell sed -n 's/^rust-version = "\(.*\)"/\1/p' Cargo.toml)

.PHONY: check-programs toolchain
check-programs: ## download Helm, mdBook and the linters, so that `make check` skips nothing
	@scripts/programs.sh helm actionlint shellcheck ruff typos lychee mdbook >/dev/null

toolchain: ## use the Rust version of CI in this clone; needs rustup
	@rustup toolchain install $(RUST) --profile minimal --component clippy,rustfmt --no-self-update
	@rustup override set $(RUST)

.PHONY: generate
generate: prerequisites-build ## write crds/, and the pages about fields, values, metrics and reasons
	@scripts/crds.sh
	@scripts/values.py
	@IRONLB_WRITE=1 cargo test --quiet --locked --workspace --bin ironlb page_lists_every_

.PHONY: site
site: ## build the documentation site from docs/; open site/index.html
	@programs=$$(scripts/programs.sh mdbook) && "$$programs/mdbook" build

##@ More tests

# `make test-all SHARD=2/8` runs the second of eight shards of the test programs. CI runs all shards at the same time.
SHARD = 1/1
# The demos and the tests that are not in Rust belong to the first shard.
SHORT_SCRIPTS = $(if $(filter 1/%,$(SHARD)),test-chart test-image-writer)
LONG_SCRIPTS = $(if $(filter 1/%,$(SHARD)),test-monitoring demo-small demo-site)
TEST_PROGRAMS = scripts/with-lab.sh scripts/parallel_tests.py --shard $(SHARD)

.PHONY: test test-short test-small test-without-kubernetes test-rest test-all test-chart test-monitoring test-image-writer test-lab test-interop test-e2e
ifeq ($(KUBERNETES),1.23)
# Most other tests need admission policies or CEL rules.
ONLY = quick-start take-over
test test-rest test-all: test-e2e
else
test: platform ## the short tests, and one site with allocation, failover, a drain and BGP; without privileges: test-small
	@$(MAKE) $(if $(WHY_NO_SITE),prerequisites-small,prerequisites)
	@if scripts/programs.sh $(LAB_PROGRAMS) >/dev/null; then $(MAKE) $(if $(WHY_NO_SITE),test-small,test-short); \
	elif [[ $$? == $(DOWNLOAD_FAILED) && $${IRONLB_REQUIRE_SITE:-0} == 0 ]]; then $(MAKE) test-without-kubernetes; \
	else exit 1; fi

test-without-kubernetes: $(filter-out test-chart,$(SHORT_SCRIPTS))
	@$(PART) 'tests that need neither Kubernetes, etcd nor Helm' scripts/parallel_tests.py --shard $(SHARD) --suite short --without-kubernetes \
	    $(if $(WHY_NO_SITE),--unprivileged '$(WHY_NO_SITE)')

test-short: machine lab-bin $(SHORT_SCRIPTS) lab-images
	@$(PART) 'tests without a site, and the main paths' $(TEST_PROGRAMS) --suite short

test-small: prerequisites-small lab-bin $(SHORT_SCRIPTS) ## the tests of `make test` that need no privileges
	@$(PART) 'tests that need no privileges' $(TEST_PROGRAMS) --suite short --unprivileged '$(WHY_NO_SITE)'

test-rest: machine prerequisites-rest lab-bin monitoring-bin $(LONG_SCRIPTS) lab-images ## what `make test` leaves out: the demos, alerts, long simulations, the other scenarios, other routers, the lab itself
	@$(PART) 'the other sites' $(TEST_PROGRAMS) --suite rest

# Not `test test-rest`, because the short tests can run while the sites wait.
test-all: machine prerequisites-rest lab-bin monitoring-bin $(SHORT_SCRIPTS) $(LONG_SCRIPTS) lab-images ## every test
	@$(PART) 'all test programs' $(TEST_PROGRAMS)
endif

test-image-writer:
	@$(PART) 'image writer' python3 -B scripts/test_oci_image.py

# `make check` skips this test if Helm is not installed.
test-chart: lab-bin
	@$(PART) 'chart, with Helm' scripts/with-lab.sh scripts/chart.sh --required

test-monitoring: prerequisites-rest monitoring-bin ## the alerts with promtool, and the dashboard with Grafana's schema
	@$(PART) 'alerts and dashboard' tests/monitoring/check.sh

test-lab: machine prerequisites-rest lab-bin lab-images
	@$(PART) 'the lab itself' scripts/with-lab.sh scripts/parallel_tests.py tests/lab

test-interop: prerequisites-rest ## BGP and BFD with FRR, BIRD, GoBGP and OpenBGPD, without a cluster
	@$(PART) 'BGP and BFD with other routers' scripts/cargo-test.sh --workspace --test matrix

SCENARIO_PROGRAMS = $(patsubst tests/e2e/tests/%.rs,--test %,$(wildcard tests/e2e/tests/*.rs))

test-e2e: machine prerequisites-rest lab-bin monitoring-bin lab-images ## only the scenarios; ONLY=text runs those with text in their name
ifeq ($(ONLY),)
	@$(PART) 'scenarios in the lab' scripts/with-lab.sh scripts/parallel_tests.py tests/e2e
else
	@for text in $(ONLY); do \
	    $(PART) "scenarios in the lab: $$text" scripts/with-lab.sh scripts/cargo-test.sh --workspace $(SCENARIO_PROGRAMS) -- $$text; \
	done
endif

.PHONY: lab-bin monitoring-bin lab-images
lab-bin: ## download Kubernetes, etcd and Helm for the lab; KUBERNETES=1.23, 1.31 or 1.37 chooses another version
	@$(PART) 'Kubernetes, etcd and Helm' scripts/programs.sh $(LAB_PROGRAMS)

monitoring-bin:
	@$(PART) 'schemas of Grafana and of the Prometheus operator' scripts/programs.sh monitoring

lab-images: machine ## install what a site needs, and build the images of the lab
	@$(PART) 'images for the lab' scripts/images.sh dev '$(LAB_IMAGES)' ironlb backend pause

.PHONY: fuzz
fuzz: prerequisites-fuzz ## fuzz BGP, BFD, ARP and NDP; FUZZ_SECONDS=60 for each target
	@$(PART) 'fuzz targets' scripts/fuzz.sh $(or $(FUZZ_SECONDS),60)

# How often `make soak` repeats the lab, the other routers and the scenarios. 3 runs take about 5 hours on two cores. `make compare` reads it too.
RUNS ?= 3

# The seeds below 1,000 are those of a release.
FIRST ?= 0
COUNT ?= 1000

.PHONY: histories
histories: prerequisites-build ## simulate random faults on all cores; FIRST=0 is the first seed, and COUNT=1000 their number
	@IRONLB_HISTORY=$(FIRST) IRONLB_HISTORIES=$(COUNT) $(PART) 'histories of faults, $(COUNT) seeds from $(FIRST)' \
	    cargo test --locked --workspace --test simulation do_not_break

.PHONY: soak
soak: NEW_SEED := $(shell date +%s)
soak: prerequisites prerequisites-rest lab-bin monitoring-bin lab-images ## repeated and larger tests, for hours; RUNS=1 is shorter
	@$(MAKE) fuzz FUZZ_SECONDS=600
	@$(MAKE) histories FIRST=$(NEW_SEED)00000 COUNT=20000
	@IRONLB_SOAK=1 PROPTEST_CASES=20000 PROPTEST_RNG_SEED=$(NEW_SEED) $(PART) 'property tests, searches and simulations, many cases, seed $(NEW_SEED)' \
	    scripts/cargo-test.sh --config profile.dev.opt-level=2 --lib --bins --test '*' --workspace --exclude ironlb-lab --exclude ironlb-interop --exclude ironlb-e2e
	@for run in $$(seq $(RUNS)); do \
	    IRONLB_SOAK=1 $(PART) "the lab itself, run $$run" scripts/with-lab.sh scripts/parallel_tests.py tests/lab; \
	    IRONLB_SOAK=1 $(PART) "BGP and BFD with other routers, run $$run" scripts/cargo-test.sh --workspace --test matrix; \
	    IRONLB_SOAK=1 $(PART) "scenarios in the lab, large, run $$run" scripts/with-lab.sh scripts/parallel_tests.py tests/e2e; \
	done

.PHONY: chaos
chaos: prerequisites prerequisites-rest lab-bin lab-images ## random faults on a site with clients; MINUTES=10, SEED=number repeats a run
	@$(PART) 'random faults' scripts/with-lab.sh $(BUILT)/chaos

.PHONY: test-evpn
test-evpn: prerequisites lab-bin lab-images ## Layer 2 behind an EVPN fabric with FRR; ONLY=text selects scenarios, PLAIN=1 compares with a plain bridge
	@scripts/prerequisites.sh evpn
	@for text in $(or $(ONLY),''); do \
	    $(PART) "scenarios behind an EVPN fabric$${text:+: $$text}" scripts/with-lab.sh $(BUILT)/evpn $$text; \
	done

# The site starts with the earlier image. This clone's image gets another tag, because both may have the same version.
.PHONY: test-upgrade earlier-commit
test-upgrade: export FROM := $(FROM)
test-upgrade: earlier-commit prerequisites lab-bin machine ## upgrade from an earlier build under traffic, roll back, and upgrade again; FROM=commit or tag
	@earlier=$$(scripts/earlier-build.sh "$$FROM"); \
	scripts/images.sh dev "$$earlier" backend pause; \
	IRONLB_TAG=next scripts/images.sh dev "$$earlier/next" ironlb; \
	IRONLB_IMAGES=$$earlier $(PART) "upgrade from $$FROM" scripts/with-lab.sh $(BUILT)/upgrade

earlier-commit:
	@[[ -n $$FROM ]] || { echo 'Name the commit or tag of the previous release: make test-upgrade FROM=v0.1.0' >&2; exit 1; }

# The guest is slow, so it needs the release build.
.PHONY: test-kernel
test-kernel: platform-site lab-bin lab-images prerequisites-image ## IPVS, a bond and VLANs on Debian's kernel in QEMU; SITE=1: a site with cgroup v2 there
	@scripts/prerequisites.sh kernel
	@$(PART) 'release images' scripts/images.sh release '$(RELEASE_IMAGES)' ironlb backend pause
ifeq ($(SITE),1)
	@IRONLB_IMAGES='$(RELEASE_IMAGES)' $(PART) 'a site in the guest' scripts/with-lab.sh \
	    scripts/guest.sh 'scripts/site-in-guest.sh $(BUILT)' </dev/null
else
	@IRONLB_IMAGES='$(RELEASE_IMAGES)' $(PART) 'the guest as a node' scripts/with-lab.sh $(BUILT)/kernel
endif

# The guest runs the binary of a release. The other node has the lab's usual image.
.PHONY: test-arm64
test-arm64: platform-site lab-bin lab-images ## a speaker and a controller for arm64, on Debian's kernel in QEMU
	@scripts/prerequisites.sh image arm64
	@scripts/prerequisites.sh arm64
	@ARCHITECTURES=arm64 $(PART) 'release build for arm64' scripts/images.sh release '$(ARM64_IMAGES)' ironlb plugin
	@$(PART) 'the guest as a node' scripts/with-lab.sh $(BUILT)/kernel arm64 '$(ARM64_IMAGES)/arm64/kubectl-ironlb'

##@ More demos

.PHONY: demo demo-site demo-small prerequisites-demo demo-bin demo-down
demo: platform ## a cluster with ironlb on this machine, step by step; KEEP=1 does not remove it; without privileges: demo-small
	@$(MAKE) $(if $(WHY_NO_SITE),demo-small,demo-site)

demo-small: platform ## only an API server and the controller; needs no privileges
	@echo 'This is the small demo: Services get addresses, but nothing announces them.'
	@$(if $(WHY_NO_SITE),echo 'Nodes and routers cannot start because $(WHY_NO_SITE).')
	@echo 'To see failover and BGP too, run `sudo make demo` on a machine or a virtual machine with Debian (docs/demo.md).'
	@$(MAKE) prerequisites-small demo-bin
	@$(PART) 'build ironlb and the demo' scripts/images.sh dev '$(CACHE)/demo'
	@scripts/with-lab.sh '$(BUILT)/demo' small

demo-site: platform-site prerequisites-demo demo-bin
	@$(PART) 'build ironlb and the demo' scripts/images.sh dev '$(CACHE)/demo' ironlb backend pause demo
	@IRONLB_IMAGES='$(CACHE)/demo' scripts/with-lab.sh '$(CACHE)/demo/demo'

demo-bin:
	@$(MAKE) lab-bin || { echo 'The demo cannot run without these programs. docs/demo.md has a recording, and says how to use a mirror.' >&2; exit 1; }

prerequisites-demo:
	@scripts/prerequisites.sh demo
	@scripts/machine.sh

demo-down: root ## remove the cluster of `make demo KEEP=1`
	@[[ ! -e '$(CACHE)/demo/demo' ]] || '$(CACHE)/demo/demo' down

.PHONY: demo-recording
demo-recording: platform ## run the demo, and write its recording for the README; use an idle machine
	@scripts/prerequisites.sh recording
	@scripts/record-demo.py docs/pictures/demo.svg make demo KEEP=

##@ Benchmarks and releases

.PHONY: bench image deny
bench: prerequisites prerequisites-rest prerequisites-image ## run the benchmarks and compare them with their limits
	@scripts/prerequisites.sh bench
	@$(PART) 'benchmarks' scripts/bench.sh

# The files are checked first, because the release build takes long.
.PHONY: compare metallb-files
compare: metallb-files platform-site lab-bin lab-images prerequisites-image ## measure ironlb and MetalLB for the table in docs/performance.md and the README's picture; METALLB=directory, RUNS=3
	@scripts/prerequisites.sh compare
	@$(PART) 'release images' scripts/images.sh release '$(RELEASE_IMAGES)' ironlb backend pause
	@IRONLB_IMAGES='$(RELEASE_IMAGES)' $(PART) 'comparison' scripts/with-lab.sh $(BUILT)/compare "$$(realpath '$(METALLB)')" '$(RUNS)'

metallb-files:
	@for file in metallb-native.yaml controller.tar speaker.tar; do \
	    [[ -f '$(METALLB)'/$$file ]] || { echo "The directory METALLB='$(METALLB)' has no $$file. See docs/design/measurements.md#repeat-the-comparison." >&2; exit 1; }; \
	done

# Not `?=`, because other projects set ARCH in the environment.
ARCH = amd64 arm64

image: prerequisites-build ## build image/ironlb.tar, the image to install, for amd64 and arm64; ARCH=amd64 builds one
	@scripts/prerequisites.sh image $(ARCH)
	@ARCHITECTURES='$(ARCH)' $(PART) 'image' scripts/images.sh release image ironlb plugin

VERSION = $(shell sed -n 's/^version = "\(.*\)"/\1/p' Cargo.toml)
IMAGE = localhost/ironlb/ironlb:$(VERSION)
SET =
VALUES =
export DIST = dist

.PHONY: manifests release-check release publish
manifests: ## write dist/ironlb.yaml for `kubectl apply -f`; IMAGE=name:tag, SET=value=1,other=2, VALUES=file and KUBERNETES=1.28 change it
	@scripts/manifests.sh '$(DIST)' '$(IMAGE)' $(if $(VALUES),--values '$(VALUES)') $(if $(SET),--set '$(SET)')

release-check:
	@scripts/release.sh check

# The binary links to these pages.
release: export IRONLB_DOCS = https://github.com/$(GITHUB_REPOSITORY)/blob/v$(VERSION)/docs
release: release-check image ## on the tag of a version: write all files of the release to dist/; ARCH=amd64 for a trial
	@ARCHITECTURES='$(ARCH)' $(PART) 'files of the release' scripts/release.sh pack

publish: ## sign and publish the files of `make release`; the workflow does this
	@scripts/prerequisites.sh publish
	@$(PART) 'publish' scripts/release.sh publish

deny: prerequisites-build ## check licenses, sources and security advisories of the dependencies
	@$(PART) 'dependencies' scripts/deny.sh
