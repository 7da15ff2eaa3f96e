# Go and make are all that build, run and test need. `make help` lists the other targets, and docs/contributing/testing.md
# what they need; clients and Apache Kafka are installed under ~/.cache.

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
FUZZTIME   ?= 10s
BENCHTIME  ?= 1s
# Pinned so that two machines report the same findings.
STATICCHECK := honnef.co/go/tools/cmd/staticcheck@v0.8.1
HOT        := ./perf/... ./diskio/... ./netio/... ./engine/... ./kafka/...
CLUSTERTEST := ./test/cluster
# $(call packages,A,B) lists the packages whose source matches A, and whose name does not match B.
packages = $$($(GO) list -f '{{.ImportPath}} {{.Dir}}' ./... | \
	while read -r name dir; do grep -qE '$(1)' "$$dir"/*.go && echo "$$name"; done | grep -Ev '$(2)')
# With its default GOGC the compiler takes a tenth longer; the programs that it builds do not get this setting. Debug information
# takes as much again, and the linker would strip it. sim/build.go has the same flags, so that both share Go's build cache.
export GOFLAGS += '-toolexec=env GOGC=400' -gcflags=all=-dwarf=false
# For code that is compiled only to be checked: the optimizer is nearly half of the compiler's work.
UNOPTIMIZED := GOFLAGS="$$GOFLAGS '-gcflags=millrace/...=-N -l -dwarf=false'"
# What bench-check compares with (HEAD where the tree has changes, else the commit before), and in which packages;
# recovering and opening 10,000 shards take long and are S3's affair.
BASE       ?=
CHECKED    := diskio netio engine kafka/recordbatch
UNCHECKED  := Recovery|Open
# bench-full goes on where it ended; another OUT begins anew.
OUT        ?= bench-results/full

CUTS            ?= 100000
SOAK_SECONDS    ?= 3600
TORTURE_SECONDS ?= 3600
HISTORIES       ?= 1000000
SWEEP           ?= 64
CRASH_ROUNDS    ?= 1000
CRASH_SECONDS   ?= 3600
HOSTILE_SECONDS ?= 10

.PHONY: build run test test-long test-cluster test-upgrade test-e2e test-paho test-backends race lint fuzz bench bench-mqtt bench-cluster bench-full bench-micro bench-check docs test-clients test-clients-cluster test-clients-secure torture crash hostile soak test-large test-models bench-state test-model-rules install clean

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
  test                   all packages, without the long tests; or PKG=./engine RUN=Pattern ARGS=-v
  lint                   gofmt, vet, staticcheck, import rules and scripts

Also in CI
  test-long              the long tests but the clusters', and the stores with invariants
  test-cluster           clusters of real processes
  sim                    whole clusters on virtual time; ARGS=-help
  test-model-rules       the model of replication, which must fail without each rule
  race                   the race detector
  test-e2e               five Kafka clients
  test-old-clients       clients that Kafka 4 refuses, through a rolling restart
  test-paho              the tests of an MQTT client
  test-s3                tiering and restore on an S3 server
  test-backends          both disk backends on two file systems
  test-arm64             checksums and record codecs under emulation
  test-differential      the same requests to Apache Kafka
  test-kafka             Apache Kafka's own integration tests; CI runs ARGS=short
  test-upgrade           rolling upgrades from a release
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
  test-upgrade-older     rolling upgrades from older releases
  test-chart             the Helm chart on a real control plane
  test-containers        Testcontainers on the image
  test-large             the admin page with 10,000 partitions
  test-diagnose          each cause that diagnose names, staged and cured

Benchmarks
  bench                  one broker beside Apache Kafka
  bench-full             all workloads, for many hours
  bench-cluster          three nodes beside three of Apache Kafka
  bench-scale            1, 2, 4 ... cores
  bench-mqtt             beside Mosquitto
  bench-replication      the CPU of three replicas
  bench-scrub            producers beside the scrubber
  bench-estimate         the estimate of tune against a modelled volume
  bench-ageing           what clients leave behind, under a memory limit
  bench-state            a cluster state of 1,000,000 partitions
  bench-contention       the busiest goroutines and locks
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

# The tests that `make test` skips or shortens, at full length. Then the stores, with the costly checks of the engine and of Pebble that
# the tag turns on. Whole brokers have those checks in `make sim`.
test-long: export CGO_ENABLED = 0
test-long:
	@selected=$$($(GO) run ./test/long $$($(GO) list -f '{{.Dir}}' ./... | grep -v '/test/cluster$$')) && \
		$(GO) test -vet=off -timeout 30m $$selected
	$(GO) test -vet=off -timeout 30m -tags invariants ./engine ./meta

# Clusters of real processes. These tests mostly wait for timeouts, hence several at once.
test-cluster:
	CGO_ENABLED=0 $(GO) test -count=1 -vet=off -timeout 15m -parallel 4 -v $(CLUSTERTEST)

# The object store, and the cases of tiering and restore, on SeaweedFS behind a proxy that delays, fails and loses replies.
.PHONY: test-s3
test-s3:
	CGO_ENABLED=0 .ci/with-s3 $(GO) test -count=1 -vet=off -timeout 15m -parallel 4 ./objstore ./test/backup ./test/tier

test-e2e: build
	@if [ -x bench/clients/e2e/run.sh ]; then MILLRACE=$(CURDIR)/bin/millrace bench/clients/e2e/run.sh; fi

# Clients that Kafka 4 no longer serves, through a rolling restart of three nodes.
.PHONY: test-old-clients
test-old-clients: build
	cd bench/clients && MILLRACE=$(CURDIR)/bin/millrace CGO_ENABLED=0 $(GO) test -count=1 -vet=off -timeout 30m -v ./old

# The functional tests of the MQTT client paho.mqtt.golang, in a network namespace.
test-paho: build
	GO='$(GO)' MILLRACE=$(CURDIR)/bin/millrace bench/clients/paho.sh

# Both disk backends, on this host's file system and on XFS; needs root for the loop device. ARGS=short runs half of the pairs.
test-backends:
	CGO_ENABLED=0 .ci/test-backends $(ARGS)

# Only packages with goroutines or locks can race in their own tests. Those below test/ drive a broker in another process, which the
# detector sees only where that program is built with it.
CONCURRENT := \b(sync|atomic)\.|\bchan\b|^\s*go [a-z]
# These cluster tests, and those of security and MQTT, run against a broker built with the detector, which also turns on
# Pebble's invariants.
WATCHED := ^Test(Smoke|N19.*|Nemesis)$$
# ARGS=-short leaves out the long tests, as CI does. The detector otherwise sleeps for a second whenever a process exits.
race: export GORACE = atexit_sleep_ms=0
race:
	CGO_ENABLED=1 $(GO) test -vet=off -timeout 30m -race $(ARGS) $(call packages,$(CONCURRENT),^millrace/test/)
	CGO_ENABLED=1 $(GO) build -race -o bin/millrace-race ./cmd/millrace
	rm -f bin/race.*
	GORACE="$$GORACE log_path=$(CURDIR)/bin/race" MILLRACE_TEST_BINARY=$(CURDIR)/bin/millrace-race CGO_ENABLED=0 \
		$(GO) test -count=1 -vet=off -short ./test/access ./test/mqtt
	GORACE="$$GORACE log_path=$(CURDIR)/bin/race" MILLRACE_TEST_BINARY=$(CURDIR)/bin/millrace-race CGO_ENABLED=0 \
		$(GO) test -count=1 -vet=off -short -run '^TestW[0-9]' ./test/protocol ./test/storage
	GORACE="$$GORACE log_path=$(CURDIR)/bin/race" MILLRACE_TEST_BINARY=$(CURDIR)/bin/millrace-race CGO_ENABLED=0 \
		$(GO) test -count=1 -vet=off -run '^TestO(01|04|09|17|20|21)' ./test/tier
	@! cat bin/race.* 2>/dev/null
	MILLRACE_TEST_BINARY=$(CURDIR)/bin/millrace-race MILLRACE_TEST_TIME=30s CGO_ENABLED=0 $(GO) test -count=1 -vet=off -timeout 15m -run '$(WATCHED)' $(CLUSTERTEST)

# The packages that have files for the tags invariants and sim.
TAGGED := ./engine ./kafka ./node/replication ./internal/sys ./test/brokertest ./sim/scenario
lint: export CGO_ENABLED = 0
lint:
	@out=$$(gofmt -l $$(git ls-files '*.go')); if [ -n "$$out" ]; then echo "gofmt would change:"; echo "$$out"; exit 1; fi
	$(GO) vet ./...
	$(UNOPTIMIZED) $(GO) vet -tags invariants,sim $(TAGGED)
	GOGC=200 $(GO) run $(STATICCHECK) ./...
	$(UNOPTIMIZED) GOGC=200 $(GO) run $(STATICCHECK) -tags invariants,sim $(TAGGED)
	$(GO) test -run '^TestTidy' ./test/tidy
	.ci/lint-scripts

# Every fuzz target of every package, for FUZZTIME each.
fuzz:
	@set -e; for dir in $$(git ls-files '*_test.go' | grep -v '^bench/clients/' | xargs grep -l '^func Fuzz' | xargs -n1 dirname | sort -u); do \
		for target in $$(grep -h '^func Fuzz' $$dir/*_test.go | sed 's/^func \(Fuzz[A-Za-z0-9_]*\).*/\1/'); do \
			echo "fuzz $$dir $$target"; \
			$(GO) test ./$$dir -run '^$$' -fuzz "^$$target\$$" -fuzztime $(FUZZTIME); \
		done; \
	done

# Power cuts, kills and flipped bits on a simulated disk: CUTS in all, or as many as TORTURE_SECONDS allow, a third
# each under the engine alone, under a whole broker's stores and under transactions, in processes of 300.
# Then every file of a small directory is damaged, at every SWEEP-th byte.
# With CLUSTER=3 or more: that many real nodes under random faults for TORTURE_SECONDS. A failure leaves logs in tmp/torture.
torture:
ifdef CLUSTER
	-bench/clients/setup/setup.sh java python
	MILLRACE_TEST_NODES=$(CLUSTER) MILLRACE_TEST_TIME=$(TORTURE_SECONDS)s MILLRACE_TEST_LOGS=$(CURDIR)/tmp/torture CGO_ENABLED=0 \
		$(GO) test -count=1 -vet=off -v -timeout 0 -run '^TestNemesis$$' $(CLUSTERTEST)
else
	@set -e; dir=$$(mktemp -d); trap 'rm -rf "$$dir"' EXIT; end=$$(($$(date +%s) + $(TORTURE_SECONDS))); \
	$(GO) test -c -o "$$dir/broker" ./cmd/broker; $(GO) test -c -o "$$dir/engine" ./engine; \
	run() { (cd $$1; MILLRACE_TEST_CUTS=300 "$$dir/$$2" -test.run "^$$3\$$" -test.v >"$$dir/log" 2>&1) || { cat "$$dir/log"; exit 1; }; grep 'power cuts' "$$dir/log"; }; \
	left=$$(($(CUTS) / 900)); while [ $$left -gt 0 ] && [ $$(date +%s) -lt $$end ]; do left=$$((left - 1)); \
		run engine engine TestHistory; run cmd/broker broker TestPowerCuts; run cmd/broker broker 'TestT11.*'; \
	done; cd cmd/broker; MILLRACE_TEST_SWEEP=$(SWEEP) "$$dir/broker" -test.run '^TestOfflineDamage$$' -test.v -test.timeout 4h
	$(MAKE) test-models
endif

# One node at a time has a sick disk, CPU or link, for TORTURE_SECONDS. No client of Java or librdkafka may wait over 10 s. Needs root.
.PHONY: torture-sick
torture-sick:
	bench/clients/setup/setup.sh java python
	MILLRACE_TEST_TIME=$(TORTURE_SECONDS)s MILLRACE_TEST_LOGS=$(CURDIR)/tmp/torture CGO_ENABLED=0 \
		$(GO) test -count=1 -vet=off -v -timeout 0 -run '^TestSickNemesis$$' $(CLUSTERTEST)

# The data path on the kernel of a Debian package, in an emulated guest. ARGS are flags of go test.
KERNEL ?= linux-image-cloud-amd64
.PHONY: test-guest
test-guest:
	MILLRACE_TEST_KERNEL=$(KERNEL) CGO_ENABLED=0 $(GO) test -count=1 -vet=off -v -timeout 1h ./test/guest $(ARGS)

# The models of replication and elections, and of MQTT sessions, whose histories take longer.
test-models:
	MILLRACE_TEST_HISTORIES=$(HISTORIES) CGO_ENABLED=0 $(GO) test -count=1 -vet=off -timeout 0 -run '^TestSimulation$$' ./node/replica
	MILLRACE_TEST_HISTORIES=$$(($(HISTORIES) / 20)) CGO_ENABLED=0 $(GO) test -count=1 -vet=off -timeout 0 -run '^TestSimulation$$' ./mqtt/session

# Whole clusters on virtual time: fixed seeds, replays and the scripted tests. ARGS=-help lists the options.
.PHONY: sim
sim:
	CGO_ENABLED=0 $(GO) run ./sim $(ARGS)

# A cluster that grows from 6 nodes to NODES in three racks. `make sim` runs the same with 15.
NODES ?= 60
.PHONY: sim-large
sim-large:
	CGO_ENABLED=0 $(GO) run ./sim -test N115 -seeds 1 -nodes $(NODES) $(ARGS)

# The model of replication must fail with any one rule switched off.
test-model-rules:
	MILLRACE_TEST_RULES=1 CGO_ENABLED=0 $(GO) test -count=1 -vet=off -run '^TestRulesAreNeeded$$' ./node/replica

# A real broker of each backend under producers, groups and changes of topics, ended CRASH_ROUNDS times by SIGKILL, after
# SIGSTOP, while it starts, and cleanly; and power cuts on ext4 and XFS on a loop device, which needs root. Each of the
# five ends after a quarter of CRASH_SECONDS, if not before.
crash: crash-mqtt crash-transactions crash-shares
	MILLRACE_TEST_CRASH_ROUNDS=$(CRASH_ROUNDS) MILLRACE_TEST_TIME=$$(($(CRASH_SECONDS) / 4))s CGO_ENABLED=0 $(GO) test -count=1 -v -timeout 24h -run '^(TestCrashes|TestDevicePowerCuts)$$' ./test/storage

# MQTT and Kafka clients on the same names under kills, stops, freezes and network cuts, on one node and on three.
.PHONY: crash-mqtt
crash-mqtt:
	MILLRACE_TEST_TIME=$$(($(CRASH_SECONDS) / 4))s MILLRACE_TEST_LOGS=$(CURDIR)/tmp/crash CGO_ENABLED=0 \
		$(GO) test -count=1 -vet=off -v -timeout 0 -run '^TestMQTTFaults' $(CLUSTERTEST)

# The checkers of transactions under KILLS times SIGKILL of one broker, and as many among three nodes, or as many as a
# quarter of CRASH_SECONDS allows.
KILLS ?= 500
.PHONY: crash-transactions
crash-transactions:
	MILLRACE_TEST_KILLS=$(KILLS) MILLRACE_TEST_TIME=$$(($(CRASH_SECONDS) / 4))s MILLRACE_TEST_LOGS=$(CURDIR)/tmp/crash CGO_ENABLED=0 \
		$(GO) test -count=1 -vet=off -v -timeout 0 -run '^TestT10' $(CLUSTERTEST)

.PHONY: crash-shares
crash-shares:
	MILLRACE_TEST_KILLS=$(KILLS) MILLRACE_TEST_TIME=$$(($(CRASH_SECONDS) / 4))s MILLRACE_TEST_LOGS=$(CURDIR)/tmp/crash CGO_ENABLED=0 \
		$(GO) test -count=1 -vet=off -v -timeout 0 -run '^TestShareGroupUnderKills$$' $(CLUSTERTEST)

# Rolling upgrades under load from RELEASED, the last release, which is built from git.
RELEASED ?= dad71c6
# The earlier releases that tests need.
COMMIT_0.2.0 := dde39af
COMMIT_0.3.0 := c50f4b9
COMMIT_0.4.0 := 1fb137a
COMMIT_0.5.0 := 489ef90
test-upgrade: bin/at-$(RELEASED)/bin/millrace
	MILLRACE_TEST_RELEASED=$(CURDIR)/$< CGO_ENABLED=0 $(GO) test -count=1 -vet=off -timeout 20m \
		-run '^Test(N62RollingUpgradeFromTheLastRelease|N62RollingUpgradeServesMQTT|N62LastRelease|V14)' $(CLUSTERTEST)

# The same from 0.2.0; then from PREVIOUS, a commit at feature level 2; and to a build with one more level and back. Then sick nodes
# beside 0.3.0, which does not hand over, and last the upgrades from 0.4.0, whose voters do not pass on their votes, and 0.5.0.
PREVIOUS ?= 75b1d9e
.PHONY: test-upgrade-older
test-upgrade-older: bin/at-$(COMMIT_0.2.0)/bin/millrace bin/at-$(COMMIT_0.3.0)/bin/millrace bin/at-$(PREVIOUS)/bin/millrace
	MILLRACE_TEST_RELEASED=$(CURDIR)/$< MILLRACE_TEST_PREVIOUS=$(CURDIR)/$(lastword $^) MILLRACE_TEST_UPGRADE=1 CGO_ENABLED=0 \
		$(GO) test -count=1 -vet=off -timeout 30m -run '^Test(N62|HalfSecuredClusterWarnsBelowItsLevel)' $(CLUSTERTEST)
	MILLRACE_TEST_RELEASED=$(CURDIR)/$(word 2,$^) CGO_ENABLED=0 $(GO) test -count=1 -vet=off -run '^TestN98MixedVersions' $(CLUSTERTEST)
	$(MAKE) test-upgrade RELEASED=$(COMMIT_0.4.0)
	$(MAKE) test-upgrade RELEASED=$(COMMIT_0.5.0)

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

# The Helm chart under Kubernetes' real control plane, with podman in place of a kubelet. Needs root; test/chart/run.sh lists the rest.
.PHONY: test-chart
test-chart: build
	GO='$(GO)' RELEASED=$(COMMIT_0.4.0) test/chart/run.sh $(ARGS)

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

# Hostile clients over loopback, HOSTILE_SECONDS of each kind and as long of well-formed requests, with the broker on one
# core and them on the other: what a producer and a consumer beside them wait, what memory it costs, and what is left.
hostile:
	MILLRACE_TEST_HOSTILE_SECONDS=$(HOSTILE_SECONDS) MILLRACE_TEST_FUZZ_TIME=30s CGO_ENABLED=0 $(GO) test -count=1 -v -timeout 2h \
		-run '^Test(Hostile|Bomb|L0)' -p 1 ./test/limits ./test/operations

# Everything that goes on at a broker at once, for as long; what it takes must not grow.
soak:
	MILLRACE_TEST_SOAK_SECONDS=$(SOAK_SECONDS) CGO_ENABLED=0 $(GO) test -count=1 -v -timeout 24h -run '^TestSoak$$' ./test/storage

# The admin page and what is behind it, of a broker with 10,000 partitions and 1,000 groups; the page needs chromium.
test-large:
	MILLRACE_TEST_LARGE=1 CGO_ENABLED=0 $(GO) test -count=1 -v -run '^TestPageAtSize$$' -bench '^BenchmarkAdmin$$' -benchtime 20x ./test/operations

# Needs root and an idle host. RUN selects stages, and RUN=KeptSamples applies the rules to what earlier runs left in tmp/diagnose.
.PHONY: test-diagnose
test-diagnose:
	MILLRACE_TEST_SAMPLES=$(CURDIR)/tmp/diagnose CGO_ENABLED=0 $(GO) test -count=1 -vet=off -v -timeout 30m -parallel 1 \
		$(if $(value RUN),-run='$(value RUN)',-skip=KeptSamples) ./test/bottlenecks

# Side by side with Apache Kafka, which needs Java 17 and Maven: an eighth of the main workloads in three rounds (too few
# for a verdict), and all of it, which takes many hours. P9 is last, since Kafka is long busy deleting its partitions.
WORKLOADS ?= P1,P2,P3,P4,L1,L3,F1,F5,F6,F7,F8,T1,T3,X1,Q1,Q2,Q3,Q4,P9
bench: build bench-scrub
	./bin/millrace bench compare --workloads $(WORKLOADS) --rounds 3 --bytes 500MB --warm 20s

# The p99 of a producer while the scrubber is at work, against none.
.PHONY: bench-scrub
bench-scrub:
	CGO_ENABLED=0 $(GO) test -vet=off ./test/storage -run '^$$' -bench '^BenchmarkProduceBesideScrubber$$' -benchtime 1x

# Throughput and p99 on 1, 2, 4 ... cores, beside Apache Kafka where it can run. ARGS=--help lists the options.
.PHONY: bench-scale
bench-scale: build
	./bin/millrace bench scale $(ARGS)

bench-mqtt: build
	./bin/millrace bench compare --against mosquitto --rounds 4 --bytes 500MB

bench-full: build
	./bin/millrace bench compare --rounds 7 --placement both --out $(OUT) --resume

# Three nodes beside one, and beside three of Apache Kafka. ARGS=-help lists how to select rows, systems and directories.
bench-cluster: build
	CGO_ENABLED=0 $(GO) run ./bench/cluster $(ARGS)

# The busiest goroutines and locks with GOMAXPROCS=16, whatever this host has. ARGS=-help lists the options.
.PHONY: bench-contention
bench-contention:
	CGO_ENABLED=0 $(GO) run ./bench/contention $(ARGS)

# Each fork of the hot path against the same broker without it. ARGS=-help lists the options.
.PHONY: bench-forks
bench-forks:
	CGO_ENABLED=0 $(GO) run ./bench/forks $(ARGS)

# The CPU of three replicas against one node's, with and without peer TLS.
.PHONY: bench-replication
bench-replication: build
	CGO_ENABLED=0 $(GO) run ./bench/cluster -rows cpu -systems single,millrace,tls -dirs /var/tmp -rounds 3 $(ARGS)

# Fails if a load that tune estimates is off by more than a quarter on a modelled volume. It needs root; ARGS=-help lists the options.
.PHONY: bench-estimate
bench-estimate: build
	CGO_ENABLED=0 $(GO) run ./bench/estimate $(ARGS)

bench-micro:
	CGO_ENABLED=0 $(GO) test -run '^$$' -bench . -benchmem -benchtime $(BENCHTIME) $(HOT)

# Three nodes in cgroups, filled with producers, groups and retained messages. It needs root; ROWS=256MiB/all selects some.
.PHONY: bench-ageing
bench-ageing:
	CGO_ENABLED=0 $(GO) test ./test/ageing -run '^$$' -bench '^BenchmarkAgeing$$/$(ROWS)' -benchtime 1x -timeout 2h

# The cluster state with 100 brokers and up to 1,000,000 partitions.
bench-state:
	CGO_ENABLED=0 $(GO) test -vet=off ./meta/cluster -run '^$$' -bench '^BenchmarkState$$' -benchtime 5x

# Fails where the hot path is slower than in BASE by more than 15 %.
bench-check:
	$(GO) run ./bench/check -base '$(BASE)' -skip '$(UNCHECKED)' $(CHECKED)

# These pages are written from the tables that the broker itself runs on. The Helm chart can read no file outside itself.
docs: build
	./bin/millrace docs configuration > docs/reference/configuration.md
	./bin/millrace docs inactive-settings > docs/reference/inactive-settings.md
	./bin/millrace docs protocol > docs/reference/protocol.md
	cp docs/alerts.yml docs/grafana.json docs/jmx-rules.yml packaging/helm/millrace/files
	sed -i -E 's/^(version|appVersion): .*/\1: $(NUMBER)/' packaging/helm/millrace/Chart.yaml

# The longer matrix of clients; its result table is docs/reference/clients.md.
test-clients: build
	MILLRACE=$(CURDIR)/bin/millrace bench/clients/run.sh

# The clients' own suites on three and five nodes; the results are the last section of docs/reference/clients.md.
test-clients-cluster: build
	MILLRACE=$(CURDIR)/bin/millrace bench/clients/cluster.sh

# The cases of the mirror from an Apache Kafka of each size in KAFKA_NODES, with Java, librdkafka and Kafka Streams too.
# MirrorMaker 2 takes the way back, and one case begins on 0.4.0, whose mirror topics inherit no defaults.
KAFKA_NODES ?= 1 3
MIRROR_KILLS ?= 100
MIRROR_OUTAGE_SECONDS ?= 300
.PHONY: test-mirror
test-mirror: bin/at-$(COMMIT_0.4.0)/bin/millrace
	bench/clients/setup/setup.sh java python
	for nodes in $(KAFKA_NODES); do \
		MILLRACE_TEST_KAFKA_NODES=$$nodes MILLRACE_TEST_KILLS=$(MIRROR_KILLS) MILLRACE_TEST_OUTAGE_SECONDS=$(MIRROR_OUTAGE_SECONDS) CGO_ENABLED=0 \
			MILLRACE_TEST_RELEASED=$(CURDIR)/$< $(GO) test -count=1 -vet=off -timeout 2h -parallel 4 -v ./test/mirror $(ARGS) || exit; \
	done

# Six clients by TLS, mutual TLS and each SASL mechanism, on one node and on three, and Apache Kafka's tools for users and ACLs.
test-clients-secure: build
	cd bench/clients && MILLRACE=$(CURDIR)/bin/millrace $(GO) test -count=1 -vet=off -timeout 30m -parallel 5 -v ./secure

.PHONY: uninstall dist dist-shell test-dist test-containers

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

# The Kafka modules of Testcontainers for Java, Go and Python on that image. Needs root, podman, runc, Java, Maven and Python.
test-containers:
	$(MAKE) dist-shell ARCHS=$$($(GO) env GOHOSTARCH) TRIMPATH=false
	packaging/test/testcontainers/run.sh dist/millrace-shell-*-oci.tar

# Builds HEAD from a clone, then installs, uses and removes each form in a throwaway root. Needs root, systemd, dpkg and rpm.
test-dist:
	packaging/test/run.sh

clean:
	rm -rf bin dist
