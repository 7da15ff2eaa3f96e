# Go and make are all that build, run and test need. `make help` lists the other targets, and docs/contributing/testing.md
# what they need; clients and Apache Kafka are installed under ~/.cache. The long suites are in test/suites.mk, and the
# benchmarks in bench/bench.mk.

GO         ?= go
NUMBER     := $(shell sed -n 's/^var version = "\(.*\)"$$/\1/p' cmd/millrace/main.go)
VERSION    ?= $(NUMBER)
LDFLAGS     = -s -w -X main.version=$(VERSION)
MQTT ?= 127.0.0.1:1883
DATA       ?= ./data
PREFIX     ?= /usr/local
DESTDIR    ?=
ARCHS      ?= amd64 arm64
MAINTAINER ?= millrace maintainers
NFPM       := github.com/goreleaser/nfpm/v2/cmd/nfpm@v2.46.3
# Pinned so that two machines report the same findings.
STATICCHECK := honnef.co/go/tools/cmd/staticcheck@v0.8.1
CLUSTERTEST := ./test/cluster
# $(call packages,A,B) lists those of the packages PKG, or of all, whose source matches A, and whose name does not match B.
packages = $$($(GO) list -f '{{.ImportPath}} {{.Dir}}' $(or $(PKG),./...) | \
	while read -r name dir; do grep -qE '$(1)' "$$dir"/*.go && echo "$$name"; done | grep -Ev '$(2)')
# With its default GOGC the compiler takes a tenth longer; the programs that it builds do not get this setting. Debug information
# takes as much again, and the linker would strip it. With -trimpath all clones share Go's build cache, as does sim/build.go by
# having the same flags.
export GOFLAGS += '-toolexec=env GOGC=400' -gcflags=all=-dwarf=false -trimpath
# For code that is compiled only to be checked: the optimizer is nearly half of the compiler's work.
UNOPTIMIZED := GOFLAGS="$$GOFLAGS '-gcflags=millrace/...=-N -l -dwarf=false'"

.PHONY: build run test test-long test-invariants test-cluster test-upgrade test-e2e test-paho test-backends race lint docs test-model-rules install clean

build:
	CGO_ENABLED=0 $(GO) build -ldflags '$(LDFLAGS)' -o bin/millrace ./cmd/millrace

run: build
	./bin/millrace serve --data-dir $(DATA) --mqtt $(MQTT) --set millrace.admin.write=true

# TestTidyHelp keeps this list complete.
define HELP
Build
  build                  bin/millrace
  run                    a broker with its data in ./data
  help                   this list
  docs                   the reference pages that the program writes, and the chart's version
  install                binary, man pages, completions and systemd unit
  uninstall              what install has put there
  dist                   archives, packages and the container image
  dist-shell             the same, and the image with a shell
  build-arm64            the program for arm64
  clean                  removes bin and dist

Every change
  check                  lint, and the tests, suites and scripts for what differs from BASE; ARGS=-n lists them
  test                   all packages, without the long tests; or PKG=./engine RUN=Pattern ARGS=-v
  lint                   gofmt, vet, staticcheck, import rules and scripts

Also in CI (.ci/run)
  sim                    whole clusters on virtual time; ARGS=-help
  test-cluster           clusters of real processes
  test-upgrade           rolling upgrades from a release
  test-long              the long tests but the clusters', or those of PKG; CI runs those of storage
  race                   the race detector, or only on PKG; CI runs it on event loops, writers and replication

Before a release (.ci/release)
  test-invariants        the stores with the checks of the tag invariants
  test-e2e               seven Kafka clients
  test-s3                tiering and restore on an S3 server
  test-model-rules       the model of replication, which must fail without each rule
  test-routine           what whole clients meet in routine operation, beside Kafka's table
  test-old-clients       clients that Kafka 4 refuses, through a rolling restart
  test-paho              the tests of an MQTT client
  test-backends          both disk backends on two file systems
  test-stores            a full disk in outages of S3, rclone and sshfs
  test-memory            each path that decodes, on large batches under 512 MiB; RUN=30MB/upload
  test-arm64             checksums and record codecs under emulation
  test-differential      the same requests to Apache Kafka
  test-kafka             Apache Kafka's own integration tests; a release runs ARGS=short
  test-templates         what the Helm chart renders
  test-dist              installs and removes each package

Faults, for hours
  torture                a simulated disk; with CLUSTER=3, real nodes
  torture-sick           one sick node at a time
  crash                  kills and power cuts of real brokers, with the next three
  crash-mqtt             kills under MQTT clients
  crash-transactions     kills under transactions
  crash-shares           kills under share groups
  test-guest             a hung device, a power cut and a cgroup on Debian's kernel, under qemu
  sim-large              60 simulated nodes: growth, a lost rack, a rolling restart
  test-models            many histories of the pure rules of replication and MQTT
  fuzz                   every fuzz target
  hostile                hostile clients beside good ones
  soak                   an hour of everything, in which nothing may grow

Other software
  test-clients           the clients' own suites
  test-clients-cluster   the same on three and five nodes
  test-clients-secure    clients with TLS and SASL
  test-mirror            the mirror from Apache Kafka
  test-upgrade-older     upgrades of stopped clusters from older releases
  test-links             the settings of replication links under an upgrade and kills
  test-chart             the Helm chart on a real control plane
  test-containers        Testcontainers on the image
  test-large             the admin page with 10,000 partitions
  test-diagnose          each cause that diagnose names, staged and cured

Benchmarks
  bench-figures          the tables of the manual, in over an hour; RECORDS as for bench-rest
  bench                  one broker beside Apache Kafka
  bench-full             all workloads, for many hours
  bench-cluster          three nodes beside three of Apache Kafka
  bench-rest             compression at rest beside Apache Kafka, on the files of records in ARGS
  bench-life             records from producer to replay beside Apache Kafka, on the files in RECORDS
  bench-scale            1, 2, 4 ... cores
  bench-mqtt             beside Mosquitto
  bench-replication      the CPU of three replicas
  bench-scrub            producers beside the scrubber
  bench-estimate         the estimate of tune against a modelled volume
  bench-sizing           the estimate of tune for the files in RECORDS against three nodes
  bench-ageing           what clients leave behind, under a memory limit
  bench-verdicts         the verdicts of 10,000 consumer groups
  bench-state            a cluster state of 1,000,000 partitions
  bench-forks            what each fork of the hot path saves
  bench-micro            the Go benchmarks of the hot path
  bench-check            fails if those are slower than in BASE
endef

.PHONY: help
help:
	@: $(info $(HELP))

# For each change: everything but the tests marked brokertest.Long, and a tenth of the random histories. Most tests wait
# rather than compute, hence more packages at once than a small machine has cores. vet is part of lint. PKG names packages, RUN tests,
# which then run at full length, and ARGS further flags of go test.
test:
	CGO_ENABLED=0 $(GO) test $(if $(value RUN),-run='$(value RUN)',-short) -vet=off -p 4 -timeout 30m $(or $(PKG),./...) $(ARGS)

# What a change calls for, by the table in test/check. BASE is HEAD where the tree has changes, and otherwise the commit before.
.PHONY: check
check:
	@CGO_ENABLED=0 $(GO) run ./test/check -base '$(BASE)' $(ARGS)

# The tests that `make test` skips or shortens, at full length.
test-long: export CGO_ENABLED = 0
test-long:
	@selected=$$($(GO) run ./test/long $$($(GO) list -f '{{.Dir}}' $(or $(PKG),./...) | grep -v '/test/cluster$$')) && \
		$(GO) test -vet=off -timeout 30m $$selected

# The stores, with the costly checks of the engine and of Pebble that the tag turns on. Whole brokers have those checks in `make sim`.
test-invariants:
	CGO_ENABLED=0 $(GO) test -vet=off -timeout 30m -tags invariants ./engine ./meta

# Clusters of real processes. These tests mostly wait for timeouts, hence several at once.
test-cluster:
	CGO_ENABLED=0 $(GO) test -count=1 -vet=off -timeout 25m -parallel 4 -v $(CLUSTERTEST)

# The object store, and the cases of tiering and restore, on SeaweedFS behind a proxy that delays, fails and loses replies.
.PHONY: test-s3
test-s3:
	CGO_ENABLED=0 .ci/with-s3 $(GO) test -count=1 -vet=off -timeout 15m -parallel 4 ./objstore ./test/backup ./test/tier

# A tiered disk fills up during outages and after a kill, on SeaweedFS and on mounts of rclone and sshfs. Needs root and FUSE.
.PHONY: test-stores
test-stores:
	MILLRACE_TEST_STORES=1 CGO_ENABLED=0 .ci/with-s3 $(GO) test -count=1 -vet=off -timeout 15m -parallel 9 -v -run RealStore ./test/tier

test-e2e: build
	@if [ -x test/clients/e2e/run.sh ]; then MILLRACE=$(CURDIR)/bin/millrace test/clients/e2e/run.sh; fi

# Clients that Kafka 4 no longer serves, through a rolling restart of three nodes.
.PHONY: test-old-clients
test-old-clients: build
	cd test/clients && MILLRACE=$(CURDIR)/bin/millrace CGO_ENABLED=0 $(GO) test -count=1 -vet=off -timeout 30m -v ./old

# The functional tests of the MQTT client paho.mqtt.golang, in a network namespace.
test-paho: build
	GO='$(GO)' MILLRACE=$(CURDIR)/bin/millrace test/clients/paho.sh

# Both disk backends, on this host's file system and on XFS; needs root for the loop device. ARGS=short runs half of the pairs.
test-backends:
	CGO_ENABLED=0 .ci/test-backends $(ARGS)

# Only packages with goroutines or locks can race in their own tests. Those below test/ drive a broker in another process, which the
# detector sees only where that program is built with it.
CONCURRENT := \b(sync|atomic)\.|\bchan\b|^\s*go [a-z]
# These cluster tests, and those of security and MQTT, run against a broker built with the detector, which also turns on
# Pebble's invariants.
WATCHED := ^Test(Smoke|N19.*|Nemesis)$$
# With cgo, Pebble would compile and use a zstd in C that the program does not have.
RACE := -race -tags pebblegozstd
# ARGS=-short leaves out the long tests, and PKG all but those packages' own. The detector otherwise sleeps for a second whenever
# a process exits.
race: export GORACE = atexit_sleep_ms=0
race:
	@set -- $(call packages,$(CONCURRENT),^millrace/test(/|$$)); \
		[ $$# = 0 ] || CGO_ENABLED=1 $(GO) test -vet=off -timeout 30m $(RACE) $(ARGS) "$$@"
ifndef PKG
	CGO_ENABLED=1 $(GO) build $(RACE) -o bin/millrace-race ./cmd/millrace
	rm -f bin/race.*
	GORACE="$$GORACE log_path=$(CURDIR)/bin/race" MILLRACE_TEST_BINARY=$(CURDIR)/bin/millrace-race CGO_ENABLED=0 \
		$(GO) test -count=1 -vet=off -short ./test/access ./test/mqtt
	GORACE="$$GORACE log_path=$(CURDIR)/bin/race" MILLRACE_TEST_BINARY=$(CURDIR)/bin/millrace-race CGO_ENABLED=0 \
		$(GO) test -count=1 -vet=off -short -run '^TestW[0-9]' ./test/protocol ./test/storage
	GORACE="$$GORACE log_path=$(CURDIR)/bin/race" MILLRACE_TEST_BINARY=$(CURDIR)/bin/millrace-race CGO_ENABLED=0 \
		$(GO) test -count=1 -vet=off -run '^TestO(01|04|09|17|20|21)' ./test/tier
	@! cat bin/race.* 2>/dev/null
	MILLRACE_TEST_BINARY=$(CURDIR)/bin/millrace-race MILLRACE_TEST_TIME=30s CGO_ENABLED=0 $(GO) test -count=1 -vet=off -timeout 15m -run '$(WATCHED)' $(CLUSTERTEST)
endif

# The packages that have files for the tags invariants and sim.
TAGGED := ./engine ./internal/invariant ./kafka ./node/replication ./internal/sys ./test/brokertest ./sim/scenario
lint: export CGO_ENABLED = 0
lint:
	@out=$$(gofmt -l $$(git ls-files '*.go')); if [ -n "$$out" ]; then echo "gofmt would change:"; echo "$$out"; exit 1; fi
	$(GO) vet ./...
	$(UNOPTIMIZED) $(GO) vet -tags invariants,sim $(TAGGED)
	GOGC=200 $(GO) run $(STATICCHECK) ./...
	$(UNOPTIMIZED) GOGC=200 $(GO) run $(STATICCHECK) -tags invariants,sim $(TAGGED)
	cd test/clients && $(GO) vet ./routine/... && GOGC=200 $(GO) run $(STATICCHECK) ./routine/...
	$(GO) test -run '^TestTidy' ./test/tidy
	.ci/lint-scripts

# Whole clusters on virtual time: fixed seeds, replays and the scripted tests. ARGS=-help lists the options.
.PHONY: sim
sim:
	CGO_ENABLED=0 $(GO) run ./sim $(ARGS)

# The model of replication must fail with any one rule switched off.
test-model-rules:
	MILLRACE_TEST_RULES=1 CGO_ENABLED=0 $(GO) test -count=1 -vet=off -run '^TestRulesAreNeeded$$' ./node/replica

# Rolling upgrades under load from RELEASED, the last release, whose level is the lowest that is served. It is built from git.
RELEASED ?= fe96396
test-upgrade: bin/at-$(RELEASED)/bin/millrace
	MILLRACE_TEST_RELEASED=$(CURDIR)/$< CGO_ENABLED=0 $(GO) test -count=1 -vet=off -timeout 20m \
		-run '^Test(N62RollingUpgradeFrom|N62RollingUpgradeServesMQTT|N62LastRelease|V14|O87)' $(CLUSTERTEST) ./test/tier

# The program of an earlier commit.
bin/at-%/bin/millrace:
	GO='$(GO)' .ci/build-commit $* $@

# The same requests to millrace and to Apache Kafka, which needs Java 17 and Maven unless KAFKA is the HOST:PORT of a running one.
KAFKA ?= start
.PHONY: test-differential
test-differential:
	MILLRACE_TEST_KAFKA=$(KAFKA) CGO_ENABLED=0 $(GO) test -count=1 -vet=off ./test/differential

# Apache Kafka's own integration tests, from its published jars; needs Java 17 and Maven. ARGS=-help lists the options.
.PHONY: test-kafka
test-kafka: build
	CGO_ENABLED=0 $(GO) run ./test/kafka $(ARGS)

# What the Helm chart renders. `make test` skips these tests where helm is missing; this installs it.
.PHONY: test-templates
test-templates:
	CGO_ENABLED=0 .ci/with-helm $(GO) test -count=1 -vet=off ./test/chart

# The program must compile without the assembly for amd64. ARGS=short does not optimize it.
.PHONY: build-arm64
build-arm64:
	$(if $(filter short,$(ARGS)),$(UNOPTIMIZED)) GOARCH=arm64 CGO_ENABLED=0 $(GO) build -ldflags '$(LDFLAGS)' -o bin/millrace-arm64 ./cmd/millrace

# The packages that have assembly for amd64, or use its results, compiled for arm64 and run by qemu-user. It gives SIGBUS no
# address and cannot start a child, so two tests are skipped.
.PHONY: test-arm64
test-arm64:
	GOARCH=arm64 CGO_ENABLED=0 $(GO) test -short -vet=off -exec qemu-aarch64-static -skip 'FileThatWasCut|RelaxTimers' \
		./perf ./packed ./engine/model ./kafka/recordbatch

# The generated parts of the reference are listed in test/manual/generated_test.go.
# The Helm chart can read no file outside itself.
docs:
	CGO_ENABLED=0 $(GO) test -count=1 -vet=off ./test/manual -run '^TestGeneratedPartsAreCurrent$$' -update
	cp docs/alerts.yml docs/grafana.json docs/jmx-rules.yml packaging/helm/millrace/files
	sed -i -E 's/^(version|appVersion): .*/\1: $(NUMBER)/' packaging/helm/millrace/Chart.yaml

.PHONY: uninstall dist dist-shell test-dist

# Installs what `make` built, since root may have no Go. See docs/install.md.
install: $(filter build,$(MAKECMDGOALS)) bin/millrace
	@[ -z "$$(find . -name '*.go' -newer bin/millrace -print -quit)" ] || echo 'warning: bin/millrace is older than its sources; `make` rebuilds it' >&2
	@set -e; dir=$$(mktemp -d); trap 'rm -rf "$$dir"' EXIT; packaging/stage.sh bin/millrace "$$dir"; \
	PREFIX='$(PREFIX)' DESTDIR='$(DESTDIR)' sh "$$dir/install.sh"

bin/millrace:
	@command -v $(GO) >/dev/null || { echo 'bin/millrace is not built and Go is not in PATH: run `make` first, without sudo' >&2; exit 1; }
	$(MAKE) build

uninstall:
	@PREFIX='$(PREFIX)' DESTDIR='$(DESTDIR)' packaging/install.sh --uninstall

# Archives, .deb and .rpm packages and their checksums, in dist/.
dist:
	GO='$(GO)' VERSION='$(VERSION)' ARCHS='$(ARCHS)' MAINTAINER='$(MAINTAINER)' NFPM=$(NFPM) packaging/dist.sh

# The same, and the image with a shell, whose programs come from Debian by apt.
dist-shell:
	IMAGES='millrace millrace-shell' $(MAKE) dist

# Builds HEAD from a clone, then installs, uses and removes each form in a throwaway root. Needs root, systemd, dpkg and rpm.
test-dist:
	packaging/test/run.sh

clean:
	rm -rf bin dist

include test/suites.mk bench/bench.mk
