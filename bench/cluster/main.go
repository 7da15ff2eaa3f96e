package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"syscall"
	"time"

	"millrace/bench/compare"
	"millrace/bench/internal/command"
	"millrace/bench/peer"
	"millrace/bench/volume"
)

const (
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
	fsyncs   bool // One replica fsyncs for acks=all: millrace by default, and Kafka by a setting. Otherwise neither does.
	confined bool // Each node has a volume and a memory limit, whatever the directory is.
	settings []string

	kafkaSettings    []string
	millraceSettings []string
	defaultFsyncs    bool // Each system fsyncs as it does by default.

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
// Those of contestRows follow them.
func rows() []row {
	all, clusters := []string{single, millrace, other, kafka}, []string{millrace, other, kafka}
	secured := []string{millrace, plain, other, kafka, kafkaTLS}
	return []row{
		{"start", all, (*cluster).startCost},
		{"idle", all, (*cluster).idle},
		{"kill", clusters, fault{"kill -9", syscall.SIGKILL, 1}.run},
		{"freeze", clusters, fault{"freeze", syscall.SIGSTOP, 1}.run},
		{"stop", clusters, fault{"clean stop", syscall.SIGTERM, batchRecords}.run},
		{"production", secured, (*cluster).production},
		{"rate", secured, (*cluster).highestRate},
		{"transactions", all, (*cluster).transactions},
		{"commits", clusters, (*cluster).commits},
		{"cpu", append([]string{single}, secured...), (*cluster).produceCost},
		{"distant", clusters, distance(distantRoundTrip).run},
		{"near", clusters, distance(0).run},
		{"partitions", []string{millrace}, (*cluster).manyPartitions},
		{"checkpoints", []string{millrace, other}, (*cluster).checkpoints},
		{"cold-consumer", clusters, (*cluster).coldConsumer},
		{"cold-replica", []string{millrace, other}, (*cluster).coldReplica},
		{"self-healing", []string{millrace}, (*cluster).selfHealing},
		{"saturated", clusters, (*cluster).saturated},
		{"saturated-wide", clusters, (*cluster).saturatedWide},
	}
}

func main() {
	volume.ServeIfAsked()
	name, subject, skip := "bench-cluster", run, 0
	if len(os.Args) > 1 {
		if named := map[string]subjectFunc{"rest": runRest, "life": runLife}[os.Args[1]]; named != nil {
			name = "bench-" + os.Args[1]
			subject = named
			skip = 1
		}
	}
	command.Main(name, func(ctx context.Context, args []string) error { return subject(ctx, args[skip:], os.Stdout, os.Stderr) })
}

type subjectFunc = func(ctx context.Context, args []string, out, progress io.Writer) error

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
	if slices.ContainsFunc(o.rows, needsDelayLine) && !isolated() {
		if err := o.download(ctx, progress); err != nil {
			return err
		}
		return runIsolated(ctx, args, out, progress)
	}
	systems, err := o.describeSystems(ctx, progress)
	if err != nil {
		return err
	}
	fmt.Fprint(out, systems)

	for _, dir := range o.dirs {
		t := &table{systems: o.systems, progress: progress}
		for range o.rounds {
			for _, system := range o.systems {
				c := &cluster{options: o, system: system, parent: dir, table: t}
				err = errors.Join(err, c.measure(ctx))
			}
			err = errors.Join(err, o.holdContests(ctx, dir, t))
		}
		host := compare.HostOf(dir)
		if dir == onVolumes {
			host.FileSystem = "ext4, 125 MB/s, 3,000 IOPS"
		}
		fmt.Fprintf(out, "\n%s (%s); %s, %d CPUs shared by all nodes and the load; Linux %s\n\n",
			dir, host.FileSystem, host.CPU, host.CPUs, host.Kernel)
		err = errors.Join(err, t.print(out))
		if o.saveFile != "" {
			err = errors.Join(err, o.save(ctx, t.saved(), host))
		}
		if ctx.Err() != nil {
			return errors.New("interrupted")
		}
	}
	return err
}

// download fetches Kafka's jars, which is not possible in a network namespace.
func (o *options) download(ctx context.Context, progress io.Writer) error {
	_, err := o.describeSystems(ctx, progress)
	if err == nil && slices.Contains(o.rows, "kafka-tools") {
		_, err = peer.KafkaTools(ctx, func(line string) { fmt.Fprintln(progress, line) })
	}
	return err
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
