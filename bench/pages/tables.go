package main

import "slices"

// load and figure have a name by which bench/cluster reports them, as "LOAD: FIGURE", and a label for the page.
type load struct {
	name, label string
	alone       bool   // It does not run on Kafka.
	against     string // The load whose figures stand for Kafka, if it is not the same.
}

type figure struct {
	name, label  string
	moreIsBetter bool
}

type line struct {
	load   load
	figure figure
}

type table struct {
	name  string
	lines []line
}

func lines(l load, figures ...figure) (all []line) {
	for _, f := range figures {
		all = append(all, line{l, f})
	}
	return all
}

func of(name, label string) load { return load{name: name, label: label} }

// less is a figure of which less is better, and more one of which more is.
func less(name, label string) figure { return figure{name, label, false} }
func more(name, label string) figure { return figure{name, label, true} }

func rate() figure       { return more("MB/s", "MB/s") }
func clusterCPU() figure { return less("CPU of all nodes, s/GB", "CPU, s/GB") }
func brokerCPU() figure  { return less("CPU, s/GB", "CPU, s/GB") }
func recordCPU() figure  { return less("CPU per produced record, us", "CPU, µs a record") }
func memory() figure     { return less("memory of the largest node, MiB", "Memory of a node, MiB") }
func onDisk() figure     { return less("on disk, B/record", "On disk, bytes a record") }
func toConsumer() figure { return less("to a consumer, B/record", "To a consumer, bytes a record") }
func p50() figure        { return less("p50, ms", "p50, ms") }
func p99() figure        { return less("p99, ms", "p99, ms") }

const (
	smallBatches = "48 partitions, 5000 records/s"
	largeBatches = "24 partitions, 40000 records/s"
)

// tables returns those of docs/reference/performance.md. The part "behind" selects from their lines.
func tables() []table {
	return []table{
		{"at-rest", atRest()},
		{"throughput", throughput()},
		{"latency", latency()},
		{"overload", overload()},
		{"production", production()},
		{"catch-up", catchUp()},
		{"slow-volume", slowVolume()},
		{"failover", failover()},
		{"one-broker", oneBroker()},
		{"memory", memoryAndStartup()},
	}
}

// headline returns the table of the README.
func headline() table {
	return table{"headline", slices.Concat(
		lines(of("100 partitions, 8 producers", "Eight producers at their peak, three replicas"), rate(), clusterCPU()),
		lines(of("latency at 50 % of the lowest peak", "The same rate on both, half of the lower peak"), p50(), p99()),
	)}
}

// The figures of bench-rest have one load, and so have those of bench-life.
const (
	atRestLoad, lifeLoad  = "at rest", "life"
	inLZ4, inZstd         = "lz4, 20 a batch", "zstd, 500 a batch"
	fromVolume, fromCache = "a replay from a slow volume", "a replay over a fast link"
)

func restOnDisk(batching string) figure {
	return less("disk, bytes a record of "+batching, "On disk, bytes a record")
}

func restWritten(batching string) figure {
	return less("written to the device, bytes a record of "+batching, "Written to the device, bytes a record")
}

func replayRate(from string) figure { return more(from+", records/s; "+inLZ4, "Records/s") }
func replayCPU() figure             { return less(fromCache+", CPU in us a record; "+inLZ4, "CPU, µs a record") }
func lifeCPU() figure {
	return less("the production load, CPU in us a record; "+inLZ4, "CPU, µs a record")
}

func atRest() (all []line) {
	for _, batching := range []string{"uncompressed single records", inLZ4, inZstd} {
		all = append(all, lines(of(atRestLoad, "Producers send "+batching), restOnDisk(batching), restWritten(batching))...)
	}
	return slices.Concat(all,
		lines(of(lifeLoad, "Replay of compressed history from 60 MB/s"), replayRate(fromVolume)),
		lines(of(lifeLoad, "Replay of compressed history from the page cache"), replayRate(fromCache), replayCPU()),
	)
}

func throughput() []line {
	return slices.Concat(
		lines(of("100 partitions, 1 producer", "1 producer"), rate(), clusterCPU()),
		lines(of("100 partitions, 8 producers", "8 producers"), rate(), clusterCPU()),
		lines(of("100 partitions, 32 producers", "32 producers"), rate(), clusterCPU()),
	)
}

func latency() (all []line) {
	for _, share := range []string{"25", "50", "80"} {
		at := of("latency at "+share+" % of the lowest peak", share+" % of the lower peak")
		all = append(all, lines(at, rate(), p50(), p99(), less("p99.9, ms", "p99.9, ms"))...)
	}
	return all
}

func overload() (all []line) {
	for _, producers := range []string{"8", "32"} {
		all = append(all, lines(of("overload, "+producers+" producers", producers+" producers overload the nodes"), rate(), clusterCPU(),
			more("the slowest reader had, %", "The slowest group's share, %"),
			less("a light producer's p50, ms", "The light producer's p50, ms"),
			less("a light producer's p99, ms", "Its p99, ms"))...)
	}
	for _, class := range []string{"20 quiet producers of 1 KB", "1,000 senders of 4 KB", "200 jobs that connect for 100 KB",
		"20 senders of 900 KB", "8 senders of 3 MB in zstd"} {
		all = append(all, lines(of("mixed load", "Five kinds of producers saturate one leader"),
			less(class+", longest wait, ms", "Longest wait of "+class+", ms"))...)
	}
	return append(all, lines(of("10 consumers catch up", "10 consumers catch up beside steady producers"),
		more("MB/s", "The consumers' MB/s"),
		more("the producers reached of their rate, %", "Share of the producers' rate, %"))...)
}

func production() []line {
	ack50, ack99 := less("acknowledgement p50, ms", "Acknowledgement p50, ms"), less("acknowledgement p99, ms", "p99, ms")
	ack999 := less("acknowledgement p99.9, ms", "p99.9, ms")
	const fsynced, unsynced = "100 partitions, fsync on every replica", "100 partitions, no fsync"
	return slices.Concat(
		lines(of(smallBatches, "5,000 records/s, one or two a batch"), recordCPU(), ack50, ack99, onDisk(), toConsumer()),
		lines(of(largeBatches, "40,000 records/s, 20 a batch"), recordCPU(), ack50, ack99, onDisk(), toConsumer()),
		lines(of(lifeLoad, "40,000 records/s, with compression"), lifeCPU()),
		lines(of(fsynced, "5,000 records/s on 100 partitions, through checkpoints, both with `flush.messages=1`"),
			more("acknowledged records/s", "Records/s"), recordCPU(), ack50, ack99, ack999),
		lines(load{name: fsynced, label: "The same, but Kafka at its default, without fsync", against: unsynced},
			recordCPU(), ack50, ack99, ack999),
		lines(of(unsynced, "The same, both without fsync"), recordCPU(), ack50, ack99),
	)
}

func catchUp() []line {
	return slices.Concat(
		lines(of("fetch 1 KB records", "Catch-up on records of 1 KB"), rate(), brokerCPU()),
		lines(of("fetch 100 B records in 16 MiB", "Catch-up on records of 100 B, in responses of 16 MiB"), rate(), brokerCPU()),
		lines(of("fetch log lines in lz4", "Catch-up on log lines that were produced in lz4"), rate(), brokerCPU()),
		lines(of("a new replica catches up", "A new replica copies a partition"), rate()),
	)
}

func slowVolume() []line {
	return slices.Concat(
		lines(of("a consumer catches up", "A consumer reads a backlog from the volume"), rate(),
			less("produce p99 meanwhile, ms", "The producers' p99, ms"),
			less("end-to-end p99 meanwhile, ms", "p99 to a consumer at the log end, ms")),
		lines(of("1,000 partitions saturate a volume", "1,000 partitions saturate the volume"), rate(),
			less("a light producer's p99, ms", "A light producer's p99, ms")),
	)
}

func failover() (all []line) {
	producing := less("pause of a partition it led, s", "Pause of a partition that it led, s")
	for _, fault := range []struct{ name, label string }{{"kill -9", "is killed"}, {"freeze", "freezes"}, {"clean stop", "stops"}} {
		all = slices.Concat(all,
			lines(of(fault.name+" of the Raft leader", "The controller "+fault.label), producing),
			lines(of(fault.name+" of another node", "Another node "+fault.label), producing))
	}
	return append(all, lines(load{name: "kill -9 of the Raft leader, 9000 partitions", label: "The controller is killed, 9,000 partitions",
		alone: true}, less("all are served, s", "Until all are served, s"))...)
}

func oneBroker() []line {
	each := less("CPU, us each", "CPU, µs each")
	return slices.Concat(
		lines(of("produce large batches", "Batches of 100 records of 1 KB"), rate(), brokerCPU()),
		lines(of("produce single records", "One record in each request"), more("per second", "Requests/s"), each),
		lines(of("produce 2,000 requests/s", "2,000 requests/s to one broker"), p50(), p99()),
		lines(of("fsync large batches", "With fsync: batches of 100 records"), rate()),
		lines(of("fsync 100 partitions", "With fsync: 100 partitions"), rate()),
		lines(of("fsync single records", "With fsync: one record in each request"), more("per second", "Requests/s")),
		lines(of("fsync 2,000 requests/s", "With fsync: 2,000 requests/s"), p50(), p99()),
		lines(of("store log lines in lz4", "New log lines in lz4, 500 a batch"), onDisk(), toConsumer()),
		lines(of("store log lines in zstd", "New log lines in zstd, 500 a batch"), onDisk(), toConsumer()),
		lines(of("transactions of 1 producer", "Transactions of 1 producer"), more("per second", "Transactions/s"), each),
		lines(of("transactions of 100 producers", "Transactions of 100 producers"), more("per second", "Transactions/s"), each),
	)
}

func memoryAndStartup() []line {
	return slices.Concat(
		lines(of("one broker", "One broker starts without data"), less("start to ready, s", "Until it is ready, s")),
		lines(of("produce large batches", "One producer saturates it"), memory()),
		lines(of(largeBatches, "The production load, 40,000 records/s"), memory()),
		lines(of("overload, 32 producers", "32 producers overload three nodes"), memory()),
	)
}
