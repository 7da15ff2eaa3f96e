# The suites that run for hours or need other software. The Makefile includes this file, so paths start at the root.

FUZZTIME        ?= 10s
CUTS            ?= 100000
SOAK_SECONDS    ?= 3600
TORTURE_SECONDS ?= 3600
HISTORIES       ?= 1000000
SWEEP           ?= 64
CRASH_ROUNDS    ?= 1000
CRASH_SECONDS   ?= 3600
HOSTILE_SECONDS ?= 10

# The earlier releases that tests need.
COMMIT_0.2.0 := dde39af
COMMIT_0.4.0 := 1fb137a
COMMIT_0.9.0 := b13be08
COMMIT_0.11.0 := fe96396

.PHONY: fuzz test-clients test-clients-cluster test-clients-secure torture crash hostile soak test-large test-models test-containers

# Every fuzz target of every package, for FUZZTIME each.
fuzz:
	@set -e; for dir in $$(git ls-files '*_test.go' | grep -v '^test/clients/' | xargs grep -l '^func Fuzz' | xargs -n1 dirname | sort -u); do \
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
	-test/clients/setup/setup.sh java python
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
	test/clients/setup/setup.sh java python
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

# A cluster that grows from 6 nodes to NODES in three racks. `make sim` runs the same with 15.
NODES ?= 60
.PHONY: sim-large
sim-large:
	CGO_ENABLED=0 $(GO) run ./sim -test N115 -seeds 1 -nodes $(NODES) $(ARGS)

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

# A cluster of the oldest release that has clusters, and one of 0.9.0, refuse a rolling upgrade and then upgrade as a whole. So does the
# last release below its own level. Topics of 0.9.0 keep their codecs. Last, a cluster goes to a build with one more level, and back.
.PHONY: test-upgrade-older
test-upgrade-older: bin/at-$(COMMIT_0.2.0)/bin/millrace bin/at-$(COMMIT_0.9.0)/bin/millrace bin/at-$(RELEASED)/bin/millrace
	MILLRACE_TEST_OLDEST=$(CURDIR)/$< MILLRACE_TEST_OLDER=$(CURDIR)/$(word 2,$^) MILLRACE_TEST_RELEASED=$(CURDIR)/$(lastword $^) \
		MILLRACE_TEST_UPGRADE=1 CGO_ENABLED=0 $(GO) test -count=1 -vet=off -timeout 30m -run '^TestN62(Older|RollingUpgradeAndBack)' $(CLUSTERTEST)

# Five nodes go from the last release to each setting of the replication links, one by one, and are then killed under load.
.PHONY: test-links
test-links: bin/at-$(RELEASED)/bin/millrace
	MILLRACE_TEST_RELEASED=$(CURDIR)/$< CGO_ENABLED=0 $(GO) test -count=1 -vet=off -timeout 30m -v \
		-run '^TestLinkSettingsUnderAnUpgradeAndKills' $(CLUSTERTEST)

# The Helm chart under Kubernetes' real control plane, with podman in place of a kubelet. Needs root; test/chart/run.sh lists the rest.
.PHONY: test-chart
test-chart: build bin/at-$(RELEASED)/bin/millrace
	GO='$(GO)' RELEASED=$(RELEASED) OLDEST=$(COMMIT_0.4.0) OPEN=b13be088 test/chart/run.sh $(ARGS)

# Hostile clients over loopback, HOSTILE_SECONDS of each kind and as long of well-formed requests, with the broker on one
# core and them on the other: what a producer and a consumer beside them wait, what memory it costs, and what is left.
hostile:
	MILLRACE_TEST_HOSTILE_SECONDS=$(HOSTILE_SECONDS) MILLRACE_TEST_FUZZ_TIME=30s CGO_ENABLED=0 $(GO) test -count=1 -v -timeout 2h \
		-run '^Test(Hostile|Bomb|L0)' -p 1 ./test/limits ./test/operations

# Each path that decodes, on large batches, with 32 CPUs under a limit of 512 MiB. 0.11.0 writes the chunks that are large already.
# RUN selects rows, as in RUN=30MB/upload.
.PHONY: test-memory
test-memory: bin/at-$(COMMIT_0.11.0)/bin/millrace
	MILLRACE_TEST_RELEASED=$(CURDIR)/$< CGO_ENABLED=0 $(GO) test -count=1 -vet=off -timeout 30m -v -run '^TestL23/$(value RUN)' ./test/limits

# Everything that goes on at a broker at once, for as long; what it takes must not grow.
soak:
	MILLRACE_TEST_SOAK_SECONDS=$(SOAK_SECONDS) CGO_ENABLED=0 $(GO) test -count=1 -v -timeout 24h -run '^TestSoak$$' ./test/storage

# The admin page and what is behind it, of a broker with 10,000 partitions and 1,000 groups; the page needs chromium.
test-large:
	MILLRACE_TEST_LARGE=1 CGO_ENABLED=0 $(GO) test -count=1 -v -run '^TestPageAtSize$$' -bench '^BenchmarkAdmin$$' -benchtime 20x ./test/operations

# Needs root, Python, Java and an idle host. RUN selects stages; RUN=KeptSamples applies the rules to what earlier runs left in tmp/diagnose.
.PHONY: test-diagnose
test-diagnose:
	test/clients/setup/setup.sh python java
	MILLRACE_TEST_PYTHON=$${MILLRACE_CLIENTS_CACHE:-$$HOME/.cache/millrace-clients}/venv/bin/python \
		MILLRACE_TEST_JARS=$${MILLRACE_CLIENTS_CACHE:-$$HOME/.cache/millrace-clients}/java/lib \
		MILLRACE_TEST_SAMPLES=$(CURDIR)/tmp/diagnose CGO_ENABLED=0 $(GO) test -count=1 -vet=off -v -timeout 30m -parallel 1 \
		$(if $(value RUN),-run='$(value RUN)',-skip=KeptSamples) ./test/bottlenecks

# The longer matrix of clients; its result table is in docs/contributing/results.md.
test-clients: build
	MILLRACE=$(CURDIR)/bin/millrace test/clients/run.sh

# The clients' own suites on three and five nodes; the results are the last section of docs/contributing/results.md.
test-clients-cluster: build
	MILLRACE=$(CURDIR)/bin/millrace test/clients/cluster.sh

# The cases of the mirror from an Apache Kafka of each size in KAFKA_NODES, with Java, librdkafka and Kafka Streams too.
# MirrorMaker 2 takes the way back, and one case begins on 0.4.0, whose mirror topics inherit no defaults.
KAFKA_NODES ?= 1 3
MIRROR_KILLS ?= 100
MIRROR_OUTAGE_SECONDS ?= 300
.PHONY: test-mirror
test-mirror: bin/at-$(COMMIT_0.4.0)/bin/millrace
	test/clients/setup/setup.sh java python
	for nodes in $(KAFKA_NODES); do \
		MILLRACE_TEST_KAFKA_NODES=$$nodes MILLRACE_TEST_KILLS=$(MIRROR_KILLS) MILLRACE_TEST_OUTAGE_SECONDS=$(MIRROR_OUTAGE_SECONDS) CGO_ENABLED=0 \
			MILLRACE_TEST_RELEASED=$(CURDIR)/$< $(GO) test -count=1 -vet=off -timeout 2h -parallel 4 -v ./test/mirror $(ARGS) || exit; \
	done

# What whole clients meet in routine operation, compared with what they meet on Apache Kafka. ON=kafka runs the routine there, and adds
# to the table in test/clients/routine. MILLRACE_TEST_BINARY names another program to test. Logs and data stay in tmp/routine.
# FLOOD=1 saturates the cluster meanwhile.
.PHONY: test-routine
test-routine: $(if $(MILLRACE_TEST_BINARY)$(ON),,build)
	rm -rf tmp/routine && mkdir -p tmp/routine
	cd test/clients && MILLRACE=$(abspath $(or $(MILLRACE_TEST_BINARY),bin/millrace)) MILLRACE_TEST_ON=$(ON) MILLRACE_TEST_FLOOD=$(FLOOD) \
		MILLRACE_TEST_LOGS=$(CURDIR)/tmp/routine CGO_ENABLED=0 $(GO) test -count=1 -vet=off -timeout 30m -v ./routine

# Six clients by TLS, mutual TLS and each SASL mechanism, on one node and on three, and Apache Kafka's tools for users and ACLs.
test-clients-secure: build
	cd test/clients && MILLRACE=$(CURDIR)/bin/millrace $(GO) test -count=1 -vet=off -timeout 30m -parallel 5 -v ./secure

# The Kafka modules of Testcontainers for Java, Go and Python on that image. Needs root, podman, runc, Java, Maven and Python.
test-containers:
	$(MAKE) dist-shell ARCHS=$$($(GO) env GOHOSTARCH)
	packaging/test/testcontainers/run.sh dist/millrace-shell-*-oci.tar
