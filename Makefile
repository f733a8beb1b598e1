# `make help` lists the targets. Their dependencies come from Debian (make deps) and from the Go module proxy. The slow
# tests, soak and pictures also download an npm package, axe-core.
#
# The targets help, try and install must also work on macOS. It has bash 3.2 and make 3.81, which ignores .SHELLFLAGS
# and .ONESHELL.
SHELL := /bin/bash
.SHELLFLAGS := -euo pipefail -c
.ONESHELL:
.DEFAULT_GOAL := help
LAB_PACKAGES := mmdebstrap wget systemd-container iproute2 util-linux e2fsprogs gcc libc6-dev libpam0g-dev binutils openssh-client git
PACKAGES := $(LAB_PACKAGES) procps strace libssl-dev sudo openssh-server shellcheck oathtool rsync zip unzip \
  ansible-core python3-paramiko python3-yaml gpg-agent prometheus rsyslog rsyslog-openssl python3-aiosmtpd openssl \
  openssh-tests gnome-keyring dbus-daemon tinyproxy-bin libnss-wrapper
BROWSER_PACKAGES := chromium fonts-dejavu-core fonts-inter
RELEASE_PACKAGES := gcc gcc-aarch64-linux-gnu wget rpm zip apt-utils createrepo-c
PLATFORM_PACKAGES := $(RELEASE_PACKAGES) qemu-user gpg gpg-agent cpio unzip qemu-system-x86 podman runc
VERSION := 0.8.0
# With the same flags everywhere, tests share compiled packages with the programs that they build. Debug information is
# left out of both.
export GOFLAGS += -trimpath -gcflags=all=-dwarf=false $(NO_INLINING)
# The targets below turn off inlining, which makes compiling a third faster. The standard library keeps it, because
# tests spend most of their time there. Targets that install, release or benchmark keep it everywhere.
UNINLINED := pim-ssh github.com go.opentelemetry.io google.golang.org
demo playground test test-slow test-slow-lab unit lab-test lint: export NO_INLINING = \
  $(foreach from,$(UNINLINED),'-gcflags=$(from)/...=-l -dwarf=false')
# The race detector skips the standard library's Ed25519 arithmetic, which does not touch our own variables.
RACE := -race -gcflags=crypto/internal/fips140/edwards25519/...=-race=0
# List the slowest packages first, so that no CPU core is idle at the end of the run.
UNIT := -p 3 -parallel 4 -timeout 30m ./cmd/pim-ssh/test/... ./cmd/pim-brokerd ./pam/module/... ./pam/agent
SEED ?= 1
JOBS ?= $(shell nproc)
.PHONY: $(shell sed -nE 's/^([a-z0-9-]+):.*/\1/p' Makefile)
include packaging/build.mk

help: ## show this list
	@awk -F ':.*## ' '/^[a-z0-9-]+:.*## / { printf "%-18s%s\n", $$1, $$2 }' $(MAKEFILE_LIST)
deps: ## install missing Debian packages, without starting any service
	@.ci/deps $(PACKAGES)
need-root:
	@.ci/need-root $(MAKECMDGOALS)
try: ## start a trial with one broker and sample users; requires only Go, not root; Ctrl-C stops it
	@echo "Building pim-ssh and pim-brokerd. The first build takes a few minutes, and lists each package." >&2
	@CGO_ENABLED=0 $(GO_BUILD) -v -o $(OUT)/ ./cmd/pim-ssh ./cmd/pim-brokerd
	@$(OUT)/pim-brokerd dev --tour
demo: need-root ## show a request, an approval and an expiry on real hosts in containers
	@.ci/deps-compiling $(LAB_PACKAGES)
	packaging/lab/demo
playground: need-root ## start the demo's machines and leave them running for you to use
	@.ci/deps $(LAB_PACKAGES)
	packaging/lab/playground
playground-down: ## stop the playground
	@packaging/lab/lab down
clean: ## remove build/ and the cached Debian images
	@! grep -qsF '$(CURDIR)/.cache/' /run/pim-lab/*/tree-* || { echo "make clean: a running lab uses .cache; stop it first with: LAB=name packaging/lab/lab down" >&2; exit 1; }
	rm -rf --one-file-system build .cache

# A test's build tags decide which target runs it: see packaging/doc/dev/testing.md.
test unit: export STUCK_AFTER ?= 5m
test-slow test-slow-lab: export STUCK_AFTER ?= 20m
test test-slow: export PIM_TEST_PROGRAMS = $(CURDIR)/build
test: need-root ## run the main tests, with real hosts (without root: go test ./...)
	@.ci/deps-compiling $(PACKAGES)
	.ci/meanwhile 'packaging/lab/lab trees bookworm' make -s package
	.ci/suite "-tags lab -count=1 -parallel 8 -timeout 45m ./packaging/lab/..." "-tags root $(UNIT) ./..."
test-more: test-slow test-slow-lab ## run test-slow and test-slow-lab
test-slow: need-root slow-deps build ## run the longer tests: upgrades from old releases, browsers, the race detector, more real hosts
	@.ci/suite "-only medium -tags lab,medium -count=1 -parallel 6 -timeout 45m ./packaging/lab" \
	  "-only slow,browser -tags root,slow,browser -count=1 ./packaging/test/compat $(UNIT) -timeout 60m ./..." \
	  "-only datarace -tags slow,datarace $(RACE) ./cluster/clustertest -seeds 1"
test-slow-lab: need-root slow-deps ## run the slowest tests on real hosts
	@.ci/meanwhile 'packaging/lab/lab trees bookworm trixie directory cloud' \
	  .ci/suite "-only slow -tags lab,slow,browser -count=1 -parallel 4 -timeout 90m ./packaging/lab"
slow-deps: deps
	@.ci/deps libsasl2-modules sqlite3 $(BROWSER_PACKAGES)
	.ci/unpack postfix postfix sasl2-bin
	.ci/unpack glewlwyd glewlwyd
	.ci/unpack nginx nginx-common
	.ci/axe-core
unit: need-root deps ## run the part of make test that boots no machines (still needs root)
	@.ci/suite "-tags root $(UNIT) ./..."
lab-test: need-root deps ## run tests on real machines (RUN=Name selects; TAGS=soak or platforms adds those)
	@.ci/suite "-tags lab,slow,$(TAGS) -count=1 -parallel 5 -timeout 60m -run $(or $(RUN),.) ./packaging/lab/..."
test-platforms: export LAB_SHORTCUTS = no
test-platforms: need-root deps ## test on Debian 11 and testing, sudo-rs, RHEL's layout, SELinux, arm64, Windows; and all old releases
	@.ci/deps $(PLATFORM_PACKAGES)
	packaging/lab/lab trees bookworm trixie bullseye forky sudo-rs rhel-layout selinux wine in-use in-use-sudo-rs in-use-containers
	.ci/suite "-only platforms -tags lab,slow,platforms -count=1 -parallel 4 -timeout 60m ./packaging/lab" \
	  "-only platforms -tags platforms -count=1 ./cmd/pim-brokerd" \
	  "-tags root,slow,platforms -count=1 -timeout 60m ./packaging/test/compat"
test-machine: ## install, test and remove pim-ssh on this machine, which must be a throwaway VM (DISPOSABLE=yes; PACKAGE_DIR skips the build)
	@VERSION=$(VERSION) packaging/test/machine/run.sh
test-s3: ## test the archive against a real S3 server (WEED=path to the weed program of SeaweedFS, or MINIO=path; needs aws)
	@.ci/suite "-only s3 -tags root,slow,s3 -count=1 ./..."
test-opensearch: ## test the SIEM export against the server at OPENSEARCH_URL
	@.ci/suite "-only opensearch -tags root,slow,opensearch -count=1 ./..."
test-receivers: need-root deps ## test mail and syslog against real Exim, Netty and rsyslog (installs a JDK)
	@.ci/deps default-jdk-headless libnss-wrapper rsyslog-gnutls socat
	.ci/unpack exim exim4-daemon-light
	.ci/unpack netty libnetty-java
	.ci/suite "-only receivers -tags root,slow,receivers -count=1 ./..."
soak: need-root slow-deps chaos model ## run chaos, model, the other long random tests, and hundreds of crashes on real machines
	@LAB_SEED=$(SEED) .ci/suite "-tags root,slow,soak -count=1 -timeout 60m ./..." \
	  "-tags root,slow,soak -count=1 -timeout 60m $(RACE) ./broker/server ./broker/api ./cluster/..." \
	  "-tags lab,slow,soak -count=1 -parallel 2 -timeout 5h ./packaging/lab -witness.seed $(SEED)"
chaos: deps ## test a cluster under random faults (SEED, SEEDS, MINUTES, JOBS); failures are saved in build/
	@.ci/chaos $(SEED) $(or $(SEEDS),$(if $(filter-out 0,$(MINUTES)),1000000000,1000)) $(or $(MINUTES),0) $(JOBS)
model: deps ## compare the trusted code with the model of the policy, in a long run (SEED, CASES, HISTORIES)
	@.ci/model $(SEED) $(or $(CASES),1000000) $(or $(HISTORIES),100000)
mutate: deps ## run mutation tests on the code that can give access (FILES selects files or packages, FORCE=1, JOBS)
	@go run ./packaging/test/mutate -jobs $(JOBS) $(if $(FORCE),-force) $(FILES)
stress: deps ## run make test RUNS (5) times without cached results, on a busy machine
	@for run in $$(seq $(or $(RUNS),5)); do echo "run $$run"; GOFLAGS="$${GOFLAGS:-} -count=1" .ci/busy make -s test; done
repeat: deps ## run each test in .ci/repeat COUNT (50) times, on a busy machine
	@.ci/busy .ci/repeat $(or $(COUNT),50)
fuzz: deps ## run every fuzz target for FUZZTIME (30s)
	@.ci/fuzz $(or $(FUZZTIME),30s)
bench: deps ## run the benchmarks and compare with the saved results (RUN=Activation selects, KEEP=1 saves)
	@.ci/deps linux-perf $(BROWSER_PACKAGES)
	go run ./packaging/test/bench -run '$(or $(RUN),.)' $(if $(KEEP),-keep)
pictures: ## take screenshots of both web interfaces into build/pictures (KEEP=1 updates the README's)
	@.ci/deps $(BROWSER_PACKAGES)
	.ci/pictures $(if $(KEEP),keep)
lint: ## run gofmt, vet, shellcheck and staticcheck
	@.ci/deps shellcheck gcc libc6-dev libpam0g-dev
	.ci/lint
vulncheck: ## look up the shipped code's dependencies in Go's vulnerability database (online, or at the URL in VULNDB)
	@go run golang.org/x/vuln/cmd/govulncheck@v1.11.0 $(if $(VULNDB),-db $(VULNDB)) ./cmd/...
