# pim-ssh. `make help` lists the targets; what they need comes from Debian (make deps) and the Go module proxy.
# Only test-more and pictures also fetch an npm package, axe-core.
SHELL := /bin/bash
.SHELLFLAGS := -euo pipefail -c
.DEFAULT_GOAL := help
LAB_PACKAGES := mmdebstrap wget systemd-container iproute2 util-linux e2fsprogs gcc libc6-dev libpam0g-dev binutils openssh-client git
PACKAGES := $(LAB_PACKAGES) strace libssl-dev sudo openssh-server shellcheck oathtool rsync zip unzip \
  ansible-core python3-paramiko gpg-agent prometheus rsyslog rsyslog-openssl python3-aiosmtpd openssl
BROWSER_PACKAGES := chromium fonts-dejavu-core fonts-inter
RELEASE_PACKAGES := gcc gcc-aarch64-linux-gnu wget rpm zip apt-utils createrepo-c
PLATFORM_PACKAGES := $(RELEASE_PACKAGES) qemu-user gpg gpg-agent cpio unzip qemu-system-x86
STATICCHECK := honnef.co/go/tools/cmd/staticcheck@v0.8.2
VERSION := 0.4.0
CC := gcc
OUT := build
PREFIX ?= $(if $(filter 0,$(shell id -u)),/usr/local,$(HOME)/.local)
ARCH = $(shell go env GOHOSTARCH)
CFLAGS := -std=c11 -O2 -g -Wall -Wextra -Werror -Wshadow -Wconversion -Wcast-qual -Wstrict-prototypes -Wvla -fvisibility=hidden \
  -D_FORTIFY_SOURCE=2 -fstack-protector-strong -fstack-clash-protection -Wl,-z,relro,-z,now,-z,noexecstack -ffile-prefix-map=$(CURDIR)=.
# Go starts a compiler for each core. On two cores, compilers with one thread each need a seventh less processor time.
COMPILE := $(if $(filter 2,$(shell nproc 2>/dev/null)),GOMAXPROCS=1 go build -p 2,go build)
GO_BUILD := env GOGC=400 $(COMPILE) -trimpath -buildvcs=false \
  -ldflags="-s -w -X main.version=$(VERSION) -X main.commit=$${COMMIT:-$$(git rev-parse --short=12 HEAD 2>/dev/null || echo unknown)}"
# Tests then share compiled packages with the programs that they build. Both are linked without debug information.
export GOFLAGS += -trimpath -gcflags=all=-dwarf=false
# Not watched by the race detector: Go's own curve arithmetic, which sees no memory of ours.
RACE := -race -gcflags=crypto/internal/fips140/edwards25519/...=-race=0
UNIT_TESTS := -short -vet=off -p 5 -parallel 4 -timeout 30m
# What make test has no time for, apart from the lab. make test-more runs it.
MORE_PACKAGES := $(addprefix pim-ssh/packaging/,compat mutate bench trusted release/sbom) pim-ssh/cmd \
  $(addprefix pim-ssh/broker/brokertest/,differential generate model)
MORE_UNIT := AllBrokersTogetherHideOnlyWhatTheThreatModelLists|LyingBrokers|Chaos|TheIndexChangesNoAnswer
MORE_UNIT := $(MORE_UNIT)|AnAnswerIsTrueOrNotVerifiedIfOneBrokerLies|DifferenceCoversEveryField|OneReviewClosesTheEntriesOf600Hosts
MORE_UNIT := $(MORE_UNIT)|AnOwnedBrokerAmongThreeIsNamed|EveryReadingCommandGivesTheSameVerdict
MORE_UNIT := ^Test($(MORE_UNIT)|NotifyLosesNothingWhileBrokersAreKilled|BrokersAreRemovedAndComeBack)$$
MORE_UNIT := $(MORE_UNIT)|^TestScripts$$/^(clients|revokedropped|ssoproviders|hostlabelfleet)$$
MORE_UNIT_IN := ./cmd/pim-ssh ./cmd/pim-brokerd ./broker/audit/reader ./cluster/clustertest ./broker/fsm ./broker/policy/policyfile
# Packages are tested as they are shipped, so only the host's use cgo. They then share what make build has compiled.
# The slowest start first, so that no core is idle at the end.
HOST_PACKAGES = $(addprefix pim-ssh/,pam/module/pamtest pam/agent cmd/pim-record pam/privileges pam/report cmd/pim-hostd cmd/pim-uplink) \
  $(shell go list -e -find ./pam/...)
PURE_PACKAGES = $(addprefix ./,cmd/pim-ssh cmd/pim-brokerd broker/fsm broker/server cluster) \
  $(filter-out $(MORE_PACKAGES) $(HOST_PACKAGES),$(shell go list -e -find ./...))
LAB_TESTS := -count=1 -parallel 8 -timeout 45m
# Eight of the long tests keep two cores so busy that their own time limits pass.
LONG_LAB_TESTS := -count=1 -parallel 4 -timeout 45m
# The lab's tests that make test has no time for. make test-more runs them.
MORE := ACopyOfARunningHostIsRefused|BreakglassByThePrintedPage|BrokersUnderLoad|EnforcedFilesAreRepaired|Guides|LostStewards
MORE := $(MORE)|PackagesAreReproducible|ReadyMeansThatGrantsWork|Restore|SessionsAreWarnedBeforeTheEnd|ThreatDoctorFindsEveryHole|ThreatHostDrift
MORE := $(MORE)|EnforceAndObserve|EntriesReachTheRecord|OwnAccounts|HostLifecycle|PurgeRestoresEtc|Record|ThreeBrokers|UpgradeInsideAWindow
MORE := $(MORE)|CustodiansRestartABrokerThatIsUnderGrants
MORE := $(MORE)|CustodiansWithHybridCgroups|EnforceWaitsForBreakglass|RemovedTimerIsReplaced|SharedAccounts
MORE := $(MORE)|BreakglassReachesARemovedHost|GrantOpensWithoutSpaceInRunOrDBus|WindowEndsOnAnExhaustedMachine
MORE := $(MORE)|AStoppedRevisionNeverOpensAHost|HostsJoinWithLines|HostLabel|TimersOfAnOlderAgentAreReplaced|WindowEndsWhileSystemdHangs
MORE := $(MORE)|FirstLoginTakesFiveCommandsAndASecondUserFourMore|FollowingDoctorGrowsADeploymentInTwelveCommands
MORE := $(MORE)|AHostileUplink|ForgedAccess|LabVerbs|LabLeavesNothing|Packages|Revoke|SomeSickHosts|SudoStartsAroundTheEnd|OtherWaysToPrivilege
MORE := $(MORE)|UnixGroupByTwoGrants|UnixGroupEndsWithItsWindow|Extension
RUN ?= .
RUNS ?= 5
COUNT ?= 50
FUZZTIME ?= 30s
SEED ?= 1
SEEDS ?= $(if $(filter-out 0,$(MINUTES)),1000000000,1000)
MINUTES ?= 0
CASES ?= 1000000
HISTORIES ?= 100000
JOBS ?= $(shell nproc)
.PHONY: help deps build install pim-ssh pim-brokerd pim-hostd pim-uplink pim-keyfetch pim-record man package portable archives release lint test test-more test-platforms test-s3 test-receivers unit lab-test stress repeat try demo playground playground-down pictures fuzz bench model mutate chaos soak clean

help: ## show this list
	@sed -nE 's/^([a-z-]+):.*## (.*)/\1\t\2/p' Makefile | expand -t 18

deps: ## install missing Debian packages, without starting any service
	@.ci/deps $(PACKAGES)

PURE_PROGRAMS := pim-ssh pim-brokerd pim-keyfetch
# These need C for libpam, the name service of libc, and the recorder's launcher.
CGO_PROGRAMS := pim-hostd pim-uplink pim-record
build: $(OUT)/pam_pim.so $(OUT)/pim-principals ## build all programs into build/
	@CGO_ENABLED=0 $(GO_BUILD) -o $(OUT)/ $(addprefix ./cmd/,$(PURE_PROGRAMS))
	CGO_ENABLED=1 $(GO_BUILD) -o $(OUT)/ $(addprefix ./cmd/,$(CGO_PROGRAMS))
$(PURE_PROGRAMS):
	@CGO_ENABLED=0 $(GO_BUILD) -o $(OUT)/ ./cmd/$@
$(CGO_PROGRAMS):
	@CGO_ENABLED=1 $(GO_BUILD) -o $(OUT)/ ./cmd/$@
$(OUT)/pam_pim.so: $(addprefix pam/module/,pam_pim.c accounts.c ownaccounts.c blockedkeys.c cgroup.c socketdir.c breakglass.c recorder.c client.c client.h host.h recorder.h) Makefile $(TOOLCHAIN)
	@mkdir -p $(@D) && $(CC) $(CFLAGS) -shared -fPIC -Wl,-z,defs -o $@.$$$$ $(filter %.c,$^) -lpam && mv $@.$$$$ $@
$(OUT)/pim-principals: pam/module/pim_principals.c pam/module/client.c pam/module/client.h Makefile $(TOOLCHAIN)
	@mkdir -p $(@D) && $(CC) $(CFLAGS) -fPIE -pie -o $@.$$$$ $(filter %.c,$^) && mv $@.$$$$ $@

man: ## generate the man pages into build/man
	@go run ./packaging/manpages -version $(VERSION) -date "$${SOURCE_DATE_EPOCH:-$$(git log -1 --format=%ct)}" packaging/doc/reference $(OUT)/man

install: pim-ssh man ## install the client, man pages and completions into PREFIX (/usr/local for root, else ~/.local)
	@packaging/install.sh '$(OUT)' '$(DESTDIR)' '$(PREFIX)'

package: build man ## build reproducible Debian packages for this machine, into build/
	@VERSION=$(VERSION) ARCH=$$(go env GOARCH) DIR=build GZIP_LEVEL=1 packaging/stage/pack.sh deb

portable: pim-ssh man ## build a deb and an rpm for glibc 2.31 or later, into build/linux-ARCH/ (ARCH=amd64 or arm64)
	@.ci/deps wget rpm
	VERSION=$(VERSION) ARCH=$(ARCH) packaging/release/portable.sh

archives: man ## build the client for macOS and Windows, into build/
	@.ci/deps zip
	VERSION=$(VERSION) packaging/archives.sh $(GO_BUILD)

release: ## build all packages and archives, repository indexes, an SBOM and SHA256SUMS, into build/
	@.ci/deps $(RELEASE_PACKAGES)
	VERSION=$(VERSION) packaging/release/release.sh

lint: deps ## run gofmt, vet, shellcheck and staticcheck
	@unformatted=$$(gofmt -l $(wildcard broker certs cluster cmd pam packaging)); [ -z "$$unformatted" ] || { echo "gofmt -w" $$unformatted >&2; exit 1; }
	go vet -tags lab,onhost,soak,platforms,opensearch,browser,postfix,receivers,s3 ./...
	shellcheck -x -P packaging/lab packaging/lab/{lab,demo,playground,*.sh,directory/*.sh} packaging/deb/{build.sh,*.{postinst,prerm,postrm}} packaging/*.sh packaging/{stage,release,rpm,selinux}/*.sh packaging/release/portable-cc packaging/ansible/roles/*/files/*.sh pam/module/enter.sh pam/expiry/backstop.sh .ci/*
	.ci/vet-other-systems
	go run $(STATICCHECK) -tags lab,onhost,soak,platforms,opensearch,browser,postfix,receivers,s3 ./...

test: ## run the main tests (test-more and soak run the longer ones)
	@.ci/deps-compiling $(PACKAGES)
	# The lab's Debian is downloaded while the first tests run. The lab's tests wait for it, and show any error.
	set -m; packaging/lab/lab trees bookworm </dev/null >/dev/null 2>&1 & set +m
	trap "kill -- -$$! 2>/dev/null || true" EXIT
	.ci/suite "CGO_ENABLED=0 $(UNIT_TESTS) -skip $(MORE_UNIT) $(PURE_PACKAGES)" "$(UNIT_TESTS) -skip $(MORE_UNIT) $(HOST_PACKAGES)" \
	  "-tags lab $(LAB_TESTS) -skip ^Test($(MORE))$$ ./packaging/lab/..."
test-more: deps ## run the rest of CI: upgrades from old releases, browsers, the race detector, longer lab tests
	@.ci/deps libsasl2-modules sqlite3 $(BROWSER_PACKAGES)
	.ci/unpack postfix postfix sasl2-bin
	.ci/unpack glewlwyd glewlwyd
	.ci/axe-core
	.ci/suite "-short -vet=off -timeout 30m $(MORE_PACKAGES)" \
	  "CGO_ENABLED=0 $(UNIT_TESTS) -run $(MORE_UNIT) $(MORE_UNIT_IN)" "$(UNIT_TESTS) -run $(MORE_UNIT) ./pam/agent" \
	  "-tags postfix -count=1 -vet=off -run ^TestPostfix$$ ./cmd/pim-brokerd" \
	  "-tags soak -count=1 -vet=off -run ^TestTheGuideToTheArchive$$|^TestAnArchiveOutlivesAKill|^TestEverythingWorksAfterDrops|^TestABrokerWithAFullDiskDrops|^TestBackupAndRestoreBeside|^TestAStoppedRestore ./cmd/pim-brokerd" \
	  "-tags browser -vet=off -count=1 ./packaging/browser/..." \
	  "-short -vet=off $(RACE) -run ^TestChaos$$|^TestALeaderShows|^TestABrokerWithout ./cluster/clustertest -seeds 1" \
	  "-tags lab,soak,browser $(LONG_LAB_TESTS) -run ^TestSickHosts$$ ./packaging/lab" \
	  "-tags lab,soak,browser $(LONG_LAB_TESTS) -run ^Test($(MORE)|ADeploymentUpgradesInPlace|AFleetByAnsibleAndADraft|AHostLosesNoReportSilently|ApproversAnswerInABrowser|CreatedAccountFollowsItsUser|Directory|EveryLoginAndSudoRunIsAccountedFor|ForgedRecordings|ForgedSignIn|Glewlwyd|HostDecidesWhatIsRecorded|HostsGoOnAfterARestoreBesideAnArchive|HostsOfBothReleases|ManySudoRuns|MoshIsAGapOrIsEnded|PageRunsByItsUnit|Pools|PrometheusAndTheJournal|RecordedSudoKeepsItsStreams|Recordings|Runbooks|SequencesOfGrants|StoriesInABrowser|ThreatACompromisedPageWithRealTaps|WhoWasRootAndWhatDidTheyDo)$$ ./packaging/lab"
test-s3: ## test the archive against a real S3 server (WEED=path to the weed program of SeaweedFS, or MINIO=path; needs aws)
	go test -tags s3 -count=1 -vet=off -run ABucketWithObjectLock ./broker/audit/archive/store ./cmd/pim-brokerd
test-receivers: deps ## test mail and syslog against real Exim, Netty and rsyslog (installs a JDK)
	@.ci/deps default-jdk-headless libnss-wrapper rsyslog-gnutls socat
	.ci/unpack exim exim4-daemon-light
	.ci/unpack netty libnetty-java
	go test -tags receivers -count=1 -vet=off -run '^Test(Exim|Netty|Rsyslog)' ./cmd/pim-brokerd
test-platforms: deps ## test on other systems: Debian 11 and testing, sudo-rs, RHEL's layout, SELinux, arm64, Windows
	@.ci/deps $(PLATFORM_PACKAGES)
	packaging/lab/lab trees bookworm trixie bullseye forky sudo-rs rhel-layout selinux wine
	.ci/suite "-tags lab,platforms -count=1 -parallel 4 -timeout 60m -run ^TestPlatform ./packaging/lab"
unit: deps ## run the tests that boot no machines
	@.ci/suite "$(UNIT_TESTS) ./..."
lab-test: deps ## run the tests on real machines (RUN=TestName selects)
	@.ci/suite "-tags lab,soak,platforms $(LAB_TESTS) -run $(RUN) ./packaging/lab/..."
stress: deps ## run make test RUNS (5) times without cached results, on a busy machine
	@for run in $$(seq $(RUNS)); do echo "run $$run of $(RUNS)"; GOFLAGS="$${GOFLAGS:-} -count=1" .ci/busy make -s test; done
repeat: deps ## run each test in .ci/repeat COUNT (50) times, on a busy machine
	@.ci/busy .ci/repeat $(COUNT)

try: ## start a trial with one broker and sample users; requires only Go, not root; Ctrl-C stops it
	@CGO_ENABLED=0 packaging/try.sh $(GO_BUILD) -v -o $(OUT)/ ./cmd/pim-ssh ./cmd/pim-brokerd
	@$(OUT)/pim-brokerd dev
demo: ## show a request, an approval and an expiry on real hosts in containers
	@.ci/deps-compiling $(LAB_PACKAGES)
	packaging/lab/demo
playground: ## start the demo's machines and leave them running for you to use
	@.ci/deps $(LAB_PACKAGES)
	packaging/lab/playground
playground-down: ## stop the playground
	@packaging/lab/lab down
pictures: ## take screenshots of both web interfaces into build/pictures (KEEP=1 updates the README's)
	@.ci/deps $(BROWSER_PACKAGES)
	.ci/axe-core
	rm -rf build/pictures
	.ci/suite "-tags browser -vet=off -count=1 -run ^TestEachViewFits ./packaging/browser -pictures $(CURDIR)/build/pictures"
	$(if $(KEEP),for view in request overview; do cp build/pictures/ordinary-light-1280/web-$$view.png packaging/doc/$$view.png; done)
fuzz: deps ## run every fuzz target for FUZZTIME (30s)
	@.ci/fuzz $(FUZZTIME)
bench: deps ## run the benchmarks and compare with the saved results (RUN=Activation selects, KEEP=1 saves)
	@.ci/deps linux-perf $(BROWSER_PACKAGES)
	go run ./packaging/bench -run '$(RUN)' $(if $(KEEP),-keep)
model: deps ## compare the trusted code with the model of the policy, at full length (SEED, CASES, HISTORIES)
	@compare() { GOGC=400 go test -count=1 -vet=off -v -timeout 0 "$$1" -run "$$2" -seed $(SEED) -seeds "$$3"; }
	compare ./broker/brokertest/differential '^TestAccess$$' $(CASES)
	compare ./broker/brokertest/differential '^Test(Re|PolicyCheck)' $$(($(CASES) / 1000 + 1))
	compare ./pam/agent '^TestLyingBrokers$$' $(HISTORIES)
mutate: deps ## run mutation tests on the code that can give access (FILES selects files or packages, FORCE=1, JOBS)
	@go run ./packaging/mutate -jobs $(JOBS) $(if $(FORCE),-force) $(FILES)
chaos: deps ## test a cluster under random faults (SEED, SEEDS, MINUTES, JOBS); failures are saved in build/
	@mkdir -p build
	go test -c -o build/chaos.test ./cluster/clustertest
	@touch build/chaos.started
	seq 0 $$(($(JOBS) - 1)) | GOGC=400 xargs -P $(JOBS) -I{} build/chaos.test -test.v -test.run '^TestChaos$$' -jobs $(JOBS) -job {} \
	  -seeds $(SEEDS) -first $(SEED) -minutes $(MINUTES) -keep '$(CURDIR)/build' | grep -vE '^(=== |PASS| *--- PASS)' || \
	  { echo 'make chaos failed. These files have the seed, the history and, after a crash, the stack trace:'; \
	    find build -maxdepth 1 -name 'chaos-*.txt' -newer build/chaos.started; exit 1; } >&2
soak: chaos model ## run chaos, model, the other full-length random tests, and hundreds of crashes on real machines
	@.ci/suite "-count=1 -timeout 60m ./..." "-count=1 -timeout 60m $(RACE) ./broker/server ./broker/api ./cluster/..."
	LAB_SOAK=1 LAB_SEED=$(SEED) .ci/suite "-tags lab,soak -count=1 -parallel 2 -timeout 60m ./packaging/lab"
clean: ## remove build/ and the cached Debian images
	@! grep -qsF '$(CURDIR)/.cache/' /run/pim-lab/*/tree-* || { echo "make clean: a lab stands on .cache; first: LAB=name packaging/lab/lab down" >&2; exit 1; }
	rm -rf --one-file-system build .cache
.ONESHELL:
