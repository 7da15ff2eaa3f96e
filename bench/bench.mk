# The benchmarks. The Makefile includes this file, so paths start at the root.

BENCHTIME  ?= 1s
HOT        := ./perf/... ./diskio/... ./netio/... ./engine/... ./kafka/...
# What bench-check compares with (HEAD where the tree has changes, else the commit before), and in which packages;
# recovering and opening 10,000 shards take long and are S3's affair.
BASE       ?=
CHECKED    := diskio netio engine kafka/recordbatch
UNCHECKED  := Recovery|Open
# bench-full goes on where it ended; another OUT begins anew.
OUT        ?= bench-results/full

.PHONY: bench bench-mqtt bench-cluster bench-full bench-micro bench-check bench-state

# Side by side with Apache Kafka, which needs Java 17 and Maven: an eighth of the main workloads in three rounds (too few
# for a verdict), and all of it, which takes many hours. P9 is last, since Kafka is long busy deleting its partitions.
WORKLOADS ?= P1,P2,P3,P4,L1,L3,F1,F5,F6,F7,F8,T1,T3,X1,Q1,Q2,Q3,Q4,P9
bench: build bench-scrub
	./bin/millrace bench compare --workloads $(WORKLOADS) --rounds 3 --bytes 500MB --warm 40s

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

# Compression at rest beside Apache Kafka. ARGS names files of records, and ARGS=-help lists the options.
.PHONY: bench-rest
bench-rest: build
	CGO_ENABLED=0 $(GO) run ./bench/cluster rest $(ARGS)

# A record's bytes and costs from its producer to its replay, as ratios to Apache Kafka's. It needs root. RECORDS names files of records,
# ARGS=-quick takes about half an hour, and ARGS=-help lists the options. A run continues the one before it.
.PHONY: bench-life
bench-life: build
	CGO_ENABLED=0 $(GO) run ./bench/cluster life $(ARGS) $(RECORDS)

# Measures what docs/reference/performance.md and the README show, and writes their tables. It needs root and a quiet host, for about an
# hour on two cores. RECORDS names the files of records. Each build has a directory of figures, and takes only the steps that this lacks.
FIGURES     ?= bench-results/figures/$(shell sha256sum bin/millrace | cut -c1-8)
FIGURES_DIR ?= /var/tmp
STEPS       ?= life cluster one-broker one-broker-fsync volume failover
BESIDE_KAFKA = -dirs $(FIGURES_DIR) -systems millrace,kafka

STEP_life             = life -quick -dir $(FIGURES_DIR) -results $(@D)/life.results -rows stored,steady,peak,fast,link,slow \
	-producers 8,32 -mb 200 -peak-time 2s -warm-max 5m $(RECORDS)
STEP_cluster          = $(BESIDE_KAFKA) -rows throughput,fsync,catchup,overload -warm-max 5m -warm-more 2m -repeats 2 -mb 600 \
	-throughput-partitions 100 -producers 32 -overload-producers 8 -long 70s
STEP_one-broker       = $(BESIDE_KAFKA) -rows one-broker -warm-max 3m -repeats 2
STEP_one-broker-fsync = $(BESIDE_KAFKA) -rows one-broker-fsync -warm-max 40s
STEP_volume           = $(BESIDE_KAFKA) -rows cold-consumer,saturated-wide -warm-max 30s
STEP_failover         = $(BESIDE_KAFKA) -rows kill,freeze,stop,partitions

.PHONY: bench-figures
bench-figures: build
	@test -n '$(RECORDS)' || { echo 'name files of records, as for bench-rest: make bench-figures RECORDS=DIR' >&2; exit 2; }
	$(MAKE) --keep-going --jobs=1 $(addprefix $(FIGURES)/,$(STEPS:=.done))
	$(GO) run ./bench/pages $(FIGURES) README.md docs/reference/performance.md

%.done:
	@mkdir -p $(@D) && date
	CGO_ENABLED=0 $(GO) run ./bench/cluster $(STEP_$(*F)) -save $*.json
	@touch $@

# Each fork of the hot path against the same broker without it. ARGS=-help lists the options.
.PHONY: bench-forks
bench-forks:
	CGO_ENABLED=0 $(GO) run ./bench/forks $(ARGS)

# The CPU of three replicas against one node's, with and without encryption between them.
.PHONY: bench-replication
bench-replication: build
	CGO_ENABLED=0 $(GO) run ./bench/cluster -rows cpu -systems single,plain,millrace -dirs /var/tmp -rounds 3 $(ARGS)

# Fails if a load that tune estimates is off by more than a quarter on a modelled volume. It needs root; ARGS=-help lists the options.
.PHONY: bench-estimate
bench-estimate: build
	CGO_ENABLED=0 $(GO) run ./bench/estimate $(ARGS)

# Fails if what tune estimates for the files in RECORDS is off against three nodes with real clients: bytes by a tenth, or cores by a
# third. Each file takes a minute, and the cores need a quiet host.
.PHONY: bench-sizing
bench-sizing: build
	CGO_ENABLED=0 $(GO) run ./bench/estimate sample $(ARGS) $(RECORDS)

bench-micro:
	CGO_ENABLED=0 $(GO) test -run '^$$' -bench . -benchmem -benchtime $(BENCHTIME) $(HOT)

# Three nodes in cgroups, filled with producers, groups and retained messages. It needs root; ROWS=256MiB/all selects some.
.PHONY: bench-ageing
bench-ageing:
	CGO_ENABLED=0 $(GO) test ./test/ageing -run '^$$' -bench '^BenchmarkAgeing$$/$(ROWS)' -benchtime 1x -timeout 2h

# The verdicts of 10,000 groups with 100,000 committed partitions. MILLRACE_TEST_BINARY names another program to measure.
.PHONY: bench-verdicts
bench-verdicts:
	CGO_ENABLED=0 $(GO) test -vet=off ./test/ageing -run '^$$' -bench '^BenchmarkVerdicts$$' -benchtime 1x

# The cluster state with 100 brokers and up to 1,000,000 partitions.
bench-state:
	CGO_ENABLED=0 $(GO) test -vet=off ./meta/cluster -run '^$$' -bench '^BenchmarkState$$' -benchtime 5x

# Fails where the hot path is slower than in BASE by more than 15 %.
bench-check:
	$(GO) run ./bench/check -base '$(BASE)' -skip '$(UNCHECKED)' $(CHECKED)
