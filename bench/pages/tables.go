package main

import (
	"cmp"
	"fmt"
	"slices"

	"millrace/bench/internal/figures"
)

// The numbers of producers at the peak, and the link of a replay, are those of the steps in bench/bench.mk.
const (
	fewProducers, manyProducers = 8, 32
	linkMbit                    = 500
)

// headlineRow is a figure of the README. Its first variant in small batches is the one load, and the others are ordinary cases beside it.
type headlineRow struct {
	label    string
	variants []figure
}

func headlines() []headlineRow {
	only := func(name string) []figure { return []figure{{name: name}} }
	peak := func(producers int) figure {
		return figure{figures.Peak(producers), fmt.Sprint(producers, " producers")}
	}
	link := figures.OverLink(linkMbit)
	replays := func(name func(figures.Replay) string) (all []figure) {
		for _, way := range []figures.Replay{link, figures.OverLoopback, figures.FromSlowVolume} {
			all = append(all, figure{name(way), "a replay " + string(way)})
		}
		return all
	}

	return []headlineRow{
		{fmt.Sprintf("Peak rate of %d producers", fewProducers), []figure{peak(fewProducers), peak(manyProducers)}},
		{"CPU, with compression at rest", only(figures.SteadyCPU)},
		{"End-to-end latency, p50", only(figures.SteadyP50)},
		{"End-to-end latency, p99", only(figures.SteadyP99)},
		{"Bytes to a follower", only(figures.ToFollower)},
		{"Bytes to a live consumer", only(figures.ToConsumer)},
		{"Bytes to the device", only(figures.ToDevice)},
		{"Bytes at rest", only(figures.AtRest)},
		{"Rate of a replay " + string(link), replays(figures.Replay.Rate)},
		{"Bytes of that replay", replays(figures.Replay.Bytes)},
		{"CPU of that replay", replays(figures.Replay.CPU)},
	}
}

// load and figure have a name by which bench/cluster reports them, as "LOAD: FIGURE", and a label for the page. A label must be clear
// without the line above it, since the list of Kafka's leads uses it too.
type load struct {
	name, label string
	alone       bool   // It does not run on Kafka.
	against     string // The load whose figures stand for Kafka, if it is not the same.
}

type figure struct{ name, label string }

type line struct {
	load   load
	figure figure
}

// ours and theirs name the saved figures of a line.
func (l line) ours() string   { return nameOf(l.load.name, l.figure.name) }
func (l line) theirs() string { return nameOf(cmp.Or(l.load.against, l.load.name), l.figure.name) }

func nameOf(load, figure string) string {
	if figure == "" {
		return load
	}
	return load + ": " + figure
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

func rate() figure       { return figure{"MB/s", "MB/s"} }
func clusterCPU() figure { return figure{"CPU of all nodes, s/GB", "CPU, s/GB"} }
func brokerCPU() figure  { return figure{"CPU, s/GB", "CPU, s/GB"} }
func memory() figure     { return figure{"memory of the largest node, MiB", "Memory of a node, MiB"} }
func onDisk() figure     { return figure{"on disk, B/record", "On disk, bytes a record"} }
func toConsumer() figure { return figure{"to a consumer, B/record", "To a consumer, bytes a record"} }
func p50() figure        { return figure{"p50, ms", "p50, ms"} }
func p99() figure        { return figure{"p99, ms", "p99, ms"} }

const (
	fsynced, unsynced = "100 partitions, fsync on every replica", "100 partitions, no fsync"
	flood             = "overload, 8 producers"
)

// tables returns those of docs/reference/performance.md that show bench-cluster's figures.
func tables() []table {
	return []table{
		{"throughput", throughput()},
		{"overload", overload()},
		{"production", production()},
		{"catch-up", catchUp()},
		{"slow-volume", slowVolume()},
		{"failover", failover()},
		{"one-broker", oneBroker()},
		{"memory", memoryAndStartup()},
	}
}

func throughput() []line {
	return lines(of("100 partitions, 32 producers", "32 producers of uncompressed text"), rate(), clusterCPU())
}

func overload() []line {
	all := lines(of(flood, "8 producers overload the nodes"), rate(), clusterCPU(),
		figure{"the slowest reader had, %", "The slowest group's share, %"},
		figure{"a light producer's p50, ms", "The light producer's p50, ms"},
		figure{"a light producer's p99, ms", "The light producer's p99, ms"})

	mixed := of("mixed load", "Five kinds of producers saturate one leader")
	all = append(all, line{mixed, figure{"MB/s", "Total MB/s"}})
	for _, class := range []string{"20 quiet producers of 1 KB", "1,000 senders of 4 KB", "200 jobs that connect for 100 KB",
		"20 senders of 900 KB", "8 senders of 3 MB in zstd"} {
		all = append(all, line{mixed, figure{class + ", longest wait, ms", "Longest wait of " + class + ", ms"}})
	}
	return append(all, lines(of("10 consumers catch up", "10 consumers catch up beside steady producers"),
		figure{"MB/s", "The consumers' MB/s"},
		figure{"the producers reached of their rate, %", "Share of the producers' rate, %"})...)
}

func production() []line {
	cpu := figure{"CPU per produced record, us", "CPU, µs a record"}
	ack50, ack99 := figure{"acknowledgement p50, ms", "p50, ms"}, figure{"acknowledgement p99, ms", "p99, ms"}
	return slices.Concat(
		lines(of(unsynced, "5,000 records/s on 100 partitions"), cpu, ack50, ack99, onDisk(), toConsumer()),
		lines(of(fsynced, "5,000 records/s, both with `flush.messages=1`"), figure{"acknowledged records/s", "Records/s"}, cpu, ack50, ack99),
		lines(load{name: fsynced, label: "5,000 records/s, only millrace with `flush.messages=1`", against: unsynced}, cpu, ack50, ack99),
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
			figure{"produce p99 meanwhile, ms", "The producers' p99, ms"},
			figure{"end-to-end p99 meanwhile, ms", "p99 to a consumer at the log end, ms"}),
		lines(of("1,000 partitions saturate a volume", "1,000 partitions saturate the volume"), rate(),
			figure{"a light producer's p99, ms", "A light producer's p99, ms"}),
	)
}

func failover() (all []line) {
	producing := figure{"pause of a partition it led, s", "Pause of a partition that it led, s"}
	for _, fault := range []struct{ name, label string }{{"kill -9", "is killed"}, {"freeze", "freezes"}, {"clean stop", "stops"}} {
		all = slices.Concat(all,
			lines(of(fault.name+" of the Raft leader", "The controller "+fault.label), producing),
			lines(of(fault.name+" of another node", "Another node "+fault.label), producing))
	}
	return append(all, lines(load{name: "kill -9 of the Raft leader, 9000 partitions", label: "The controller is killed, 9,000 partitions",
		alone: true}, figure{"all are served, s", "Until all are served, s"})...)
}

func oneBroker() []line {
	each := figure{"CPU, us each", "CPU, µs each"}
	requests, transactions := figure{"per second", "Requests/s"}, figure{"per second", "Transactions/s"}
	return slices.Concat(
		lines(of("produce large batches", "Batches of 100 records of 1 KB"), rate(), brokerCPU()),
		lines(of("produce single records", "One record in each request"), requests, each),
		lines(of("produce 2,000 requests/s", "2,000 requests/s to one broker"), p50(), p99()),
		lines(of("fsync large batches", "With fsync: batches of 100 records"), rate()),
		lines(of("fsync 100 partitions", "With fsync: 100 partitions"), rate()),
		lines(of("fsync single records", "With fsync: one record in each request"), requests),
		lines(of("fsync 2,000 requests/s", "With fsync: 2,000 requests/s"), p50(), p99()),
		lines(of("transactions of 1 producer", "Transactions of 1 producer"), transactions, each),
		lines(of("transactions of 100 producers", "Transactions of 100 producers"), transactions, each),
	)
}

func memoryAndStartup() []line {
	return slices.Concat(
		lines(of("one broker", "One broker starts without data"), figure{"start to ready, s", "Until it is ready, s"}),
		lines(of("produce large batches", "One producer saturates it"), memory()),
		lines(of(unsynced, "The production load"), memory()),
		lines(of(flood, "8 producers overload three nodes"), memory()),
	)
}
