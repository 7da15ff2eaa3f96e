package main

import (
	"context"
	"crypto/rand"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"millrace/bench"
	"millrace/bench/compare"
	"millrace/bench/internal/command"
	"millrace/bench/peer"
	"millrace/bench/volume"
)

const (
	single   = "single"
	millrace = "millrace"
	defaults = "defaults" // three millrace nodes whose topics do not get millrace.keep.compressed=auto from the production load
	peerTLS  = "tls"      // three millrace nodes with a cluster secret, and so with TLS between them
	other    = "other"    // three nodes of the program that -other names
	kafka    = "kafka"

	// onVolumes in place of a directory gives each node a modelled cloud volume.
	onVolumes = "volume"

	rowTimeout = 20 * time.Minute
)

// row is one experiment, which yields several figures.
type row struct {
	name    string
	systems []string
	run     func(*cluster, context.Context) error
}

// rig is what a row needs besides three ordinary nodes.
type rig struct {
	oneNode  bool
	confined bool // Each node has a volume and a memory limit, whatever the directory is.
	settings []string

	racks     string // If set, there is a node for each letter.
	lateNodes int    // The last nodes do not found the cluster, and the row launches them.

	delayed   bool // The nodes reach each other over a delayLine.
	roundTrip time.Duration
}

func (r row) rig() rig {
	switch r.name {
	case "cold-consumer", "saturated-wide":
		return rig{oneNode: true, confined: true}
	case "cold-replica":
		return rig{confined: true}
	case "saturated":
		return rig{oneNode: true, confined: true, settings: []string{"log.retention.check.interval.ms=1000", "log.initial.task.delay.ms=1000"}}
	case "self-healing":
		return healingRig()
	case "distant":
		return rig{delayed: true, roundTrip: distantRoundTrip}
	case "near":
		return rig{delayed: true}
	case "checkpoints":
		return rig{settings: []string{"log.retention.check.interval.ms=5000"}}
	}
	return rig{}
}

// rows returns the experiments. Those that write a lot come last, so that writeback does not disturb the others.
func rows() []row {
	all, clusters := []string{single, millrace, other, kafka}, []string{millrace, other, kafka}
	secured := []string{millrace, peerTLS, other, kafka}
	return []row{
		{"start", all, (*cluster).startCost},
		{"idle", all, (*cluster).idle},
		{"kill", clusters, fault{"kill -9", syscall.SIGKILL, 1}.run},
		{"freeze", clusters, fault{"freeze", syscall.SIGSTOP, 1}.run},
		{"stop", clusters, fault{"clean stop", syscall.SIGTERM, batchRecords}.run},
		{"production", append([]string{defaults}, secured...), (*cluster).production},
		{"rate", secured, (*cluster).highestRate},
		{"transactions", all, (*cluster).transactions},
		{"commits", clusters, (*cluster).commits},
		{"cpu", append([]string{single}, secured...), (*cluster).produceCost},
		{"throughput", clusters, (*cluster).throughput},
		{"catchup", secured, (*cluster).catchUp},
		{"distant", clusters, distance(distantRoundTrip).run},
		{"near", clusters, distance(0).run},
		{"partitions", []string{millrace}, (*cluster).manyPartitions},
		{"checkpoints", []string{millrace, other}, (*cluster).checkpoints},
		{"fsync", []string{millrace, other}, (*cluster).fsyncs},
		{"cold-consumer", clusters, (*cluster).coldConsumer},
		{"cold-replica", []string{millrace, other}, (*cluster).coldReplica},
		{"self-healing", []string{millrace}, (*cluster).selfHealing},
		{"saturated", clusters, (*cluster).saturated},
		{"saturated-wide", clusters, (*cluster).saturatedWide},
	}
}

type options struct {
	binary, otherBinary, kafkaHome, secret string
	parts                                  []int
	rows, systems, dirs, settings          []string
	rounds, repeats, megabytes, partitions int
	long                                   time.Duration
}

func parse(args []string) (*options, error) {
	o := &options{systems: []string{single, millrace, defaults, peerTLS, kafka}, dirs: []string{"/var/tmp", "/dev/shm"}}
	for _, r := range rows() {
		o.rows = append(o.rows, r.name)
	}
	known := o.rows
	if os.Geteuid() != 0 {
		o.rows = slices.DeleteFunc(slices.Clone(known), func(name string) bool { return row{name: name}.rig().confined })
	}
	o.rows = slices.DeleteFunc(slices.Clone(o.rows), needsDelayLine)
	flags := flag.NewFlagSet("bench-cluster", flag.ContinueOnError)
	list := func(into *[]string, name, usage string, known []string) {
		flags.Func(name, usage+" (default "+strings.Join(*into, ",")+")", func(text string) error {
			*into = strings.Split(text, ",")
			for _, word := range *into {
				if known != nil && !slices.Contains(known, word) {
					return fmt.Errorf("%q is not one of %s", word, strings.Join(known, ", "))
				}
			}
			return nil
		})
	}
	list(&o.rows, "rows", "what to measure; self-healing, the cold and the saturated rows need root, as do the further rows distant and near", known)
	list(&o.systems, "systems", "one millrace node; three, also with default storage and with peer TLS; three of Apache Kafka", o.systems)
	list(&o.dirs, "dirs", "directories below which data is written and removed; "+onVolumes+" models a cloud volume", nil)
	flags.Func("set", "`KEY=VALUE` for the millrace nodes; may be repeated", func(text string) error {
		o.settings = append(o.settings, text)
		return nil
	})
	flags.StringVar(&o.binary, "binary", "bin/millrace", "the broker")
	flags.StringVar(&o.otherBinary, "other", "", "another build of millrace, which adds a column")
	flags.Func("part", "the `NUMBER` of a part of the row production, 1 to 4; may be repeated (default all)", func(text string) error {
		n, err := strconv.Atoi(text)
		if o.parts = append(o.parts, n); err != nil || n < 1 || n > len(bench.Find("R1").Parts(1)) {
			return errors.New("there is no such part")
		}
		return nil
	})
	flags.StringVar(&o.kafkaHome, "against-home", "", "an installed Apache Kafka; by default Maven fetches "+peer.KafkaVersion)
	flags.IntVar(&o.rounds, "rounds", 1, "repetitions; the table shows median and range")
	flags.IntVar(&o.repeats, "repeats", 1, "repetitions of production and throughput on the same nodes, which saves warming Kafka again")
	flags.IntVar(&o.megabytes, "mb", 1000, "megabytes produced for the rows cpu, throughput, catchup, self-healing, distant and near")
	flags.IntVar(&o.partitions, "partitions", 9000, "partitions for the row of that name")
	flags.DurationVar(&o.long, "long", 130*time.Second, "how long the rows checkpoints, fsync and saturated measure")
	switch err := flags.Parse(args); {
	case err != nil:
		return nil, err
	case flags.NArg() > 0:
		return nil, fmt.Errorf("unexpected argument %q; -help lists the flags", flags.Arg(0))
	case min(o.rounds, o.repeats, o.megabytes, o.partitions) < 1 || max(o.megabytes, o.partitions) > 1e6:
		return nil, errors.New("-rounds, -repeats, -mb and -partitions must be between 1 and 1000000")
	case o.long < retentionTime || o.long > rowTimeout/2:
		return nil, fmt.Errorf("-long must be between %v and %v", retentionTime, rowTimeout/2)
	case !slices.ContainsFunc(o.systems, func(system string) bool { return o.rowsOf(system, o.dirs[0]) != nil }):
		return nil, fmt.Errorf("none of the rows %v applies to the systems %v", o.rows, o.systems)
	}
	if o.otherBinary != "" {
		o.systems = append(o.systems, other)
	}
	return o, nil
}

func (o *options) rowsOf(system, dir string) (selected []row) {
	for _, r := range rows() {
		repeats := dir != o.dirs[0] && (r.rig().confined || system == kafka && (r.name == "kill" || r.name == "freeze"))
		if slices.Contains(o.rows, r.name) && slices.Contains(r.systems, system) && !repeats {
			selected = append(selected, r)
		}
	}
	return selected
}

func main() {
	volume.ServeIfAsked()
	command.Main("bench-cluster", func(ctx context.Context, args []string) error { return run(ctx, args, os.Stdout, os.Stderr) })
}

// run prints a table for each directory. A row that fails does not keep the others from running.
func run(ctx context.Context, args []string, out, progress io.Writer) error {
	o, err := parse(args)
	if err != nil {
		return err
	}
	o.secret, err = writeSecret()
	if err != nil {
		return err
	}
	defer os.Remove(o.secret)
	if slices.Contains(o.systems, kafka) {
		spec, err := o.specOf(ctx, kafka, rig{}, progress)
		if err != nil {
			return fmt.Errorf("%w\n-systems single,millrace,tls runs without Kafka", err)
		}
		if !isolated() {
			fmt.Fprintln(out, "Apache Kafka", spec.Version)
		}
	}
	if slices.ContainsFunc(o.rows, needsDelayLine) && !isolated() {
		return runIsolated(ctx, args, out, progress)
	}
	for _, dir := range o.dirs {
		t := &table{systems: o.systems, progress: progress}
		for range o.rounds {
			for _, system := range o.systems {
				c := &cluster{options: o, system: system, parent: dir, table: t}
				err = errors.Join(err, c.measure(ctx))
			}
		}
		host := compare.HostOf(dir)
		if dir == onVolumes {
			host.FileSystem = "ext4, 125 MB/s, 3,000 IOPS"
		}
		fmt.Fprintf(out, "\n%s (%s); %s, %d CPUs shared by all nodes and the load; Linux %s\n\n",
			dir, host.FileSystem, host.CPU, host.CPUs, host.Kernel)
		err = errors.Join(err, t.print(out))
		if ctx.Err() != nil {
			return errors.New("interrupted")
		}
	}
	return err
}

// specOf returns the spec of a system's nodes.
func (o *options) specOf(ctx context.Context, system string, r rig, progress io.Writer) (*peer.Spec, error) {
	common := r.settings
	if system != single && !r.oneNode {
		common = append(common, "default.replication.factor=3", "min.insync.replicas=2", "auto.leader.rebalance.enable=false")
	}
	if system == peerTLS || (r.delayed && system != kafka) { // Nodes on different hosts need the secret.
		common = append(common, "millrace.cluster.secret.file="+o.secret)
	}
	switch system {
	case kafka:
		return peer.Kafka(ctx, o.kafkaHome, common, func(line string) { fmt.Fprintln(progress, line) })
	case other:
		return peer.Millrace(millrace, o.otherBinary, "", common), nil
	}
	return peer.Millrace(millrace, o.binary, "", slices.Concat(common, o.settings)), nil
}

// writeSecret returns the path of a temporary cluster secret.
func writeSecret() (string, error) {
	file, err := os.CreateTemp("", "millrace-bench-secret-")
	if err != nil {
		return "", err
	}
	_, err = file.WriteString(rand.Text())
	return file.Name(), errors.Join(err, file.Close())
}
