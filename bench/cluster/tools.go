package main

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/bench"
	"millrace/bench/peer"
)

// The row in this file runs Kafka's ProducerPerformance and ConsumerPerformance at once, as their scripts would.
const (
	toolsPartitions = 100
	toolsHeap       = "-Xmx512M"
	toolsLocale     = "-Duser.language=en" // Their numbers would otherwise follow the host's locale.
	toolsOutputMax  = 2000                 // How much of a tool's output an error includes, in bytes.
)

// toolsLoad is one variant of the row.
type toolsLoad struct {
	tools      *peer.JavaTools
	name       string
	properties []string // of the producer
}

// toolsResult is what the tools have printed.
type toolsResult struct {
	produced, consumed float64 // records
	producerRate       float64 // Records per second, like the next.
	consumerRate       float64
	p99                float64 // milliseconds
}

func (k *contest) kafkaTools(ctx context.Context) error {
	tools, err := peer.KafkaTools(ctx, func(line string) { fmt.Fprintln(k.table.progress, line) })
	if err != nil {
		return err
	}
	k.table.note("kafka-tools: the tools of Apache Kafka " + tools.Version)
	loads := []toolsLoad{
		{tools, "Kafka's tools at their defaults", nil},
		{tools, "Kafka's tools with batch.size=262144", []string{"batch.size=262144"}},
	}

	k.warm(ctx, func(c *cluster, ctx context.Context) error {
		return c.untilWarm(func() (bench.JVMTime, error) {
			m := &meter{contest: k, cluster: c}
			_, err := loads[0].run(ctx, m)
			return m.nodes(), err
		})
	})

	var phases []phase
	for _, l := range loads {
		phases = append(phases, func(c *cluster, ctx context.Context) error { return l.measure(ctx, &meter{contest: k, cluster: c}) })
	}
	k.alternate(ctx, "kafka-tools", phases)
	return nil
}

func (l toolsLoad) measure(ctx context.Context, m *meter) error {
	r, err := l.run(ctx, m)
	if err != nil {
		return err
	}

	// The tools' own MB are MiB.
	c := m.cluster
	c.reportPaired(l.name+": producer, MB/s", r.producerRate*recordBytes/1e6)
	c.reportPaired(l.name+": consumer, MB/s", r.consumerRate*recordBytes/1e6)
	c.reportPaired(l.name+": producer's p99, ms", r.p99)
	m.report(l.name, int64(r.produced)*recordBytes)
	return c.checkEncryption(ctx)
}

// run sends -mb through a new topic, between two marks of the meter.
func (l toolsLoad) run(ctx context.Context, m *meter) (r toolsResult, err error) {
	c := m.cluster
	bytes, err := c.payload()
	if err != nil {
		return r, err
	}
	var replicas [][]int32
	for i := range int32(toolsPartitions) {
		replicas = append(replicas, ledBy(next(i)))
	}
	topic, err := c.createTopic(ctx, replicas...)
	if err != nil {
		return r, err
	}
	pages := bench.NewWarmPages()
	defer pages.Close()
	if err := pages.Hold(ctx, bytes*int64(len(c.nodes)+1)); err != nil {
		return r, err
	}

	records := bytes / recordBytes
	m.mark()
	producer, consumer, err := l.runBoth(ctx, c.node(1).Address, topic, records)
	m.mark()
	if err = errors.Join(err, m.err); err != nil {
		return r, err
	}

	r, err = parseTools(producer, consumer)
	if err == nil && min(r.produced, r.consumed) < float64(records) {
		err = fmt.Errorf("of %d records, %.0f were produced and %.0f consumed:\n%s\n%s",
			records, r.produced, r.consumed, tail(producer), tail(consumer))
	}
	return r, errors.Join(err, c.deleteTopic(ctx, topic))
}

// runBoth returns the output of the two tools. If one fails, it stops the other.
func (l toolsLoad) runBoth(ctx context.Context, address, topic string, records int64) (producer, consumer string, err error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	run := func(class string, args ...string) string {
		argv := []string{toolsHeap, toolsLocale, "-cp", l.tools.ClassPath, "org.apache.kafka.tools." + class,
			"--bootstrap-server", address, "--topic", topic, "--num-records", fmt.Sprint(records)}
		tool := exec.CommandContext(ctx, l.tools.Java, append(argv, args...)...)
		out, err := tool.CombinedOutput()
		if err != nil {
			cancel(fmt.Errorf("%s: %w\n%s", class, err, tail(string(out))))
		}
		return string(out)
	}

	args := []string{"--record-size", fmt.Sprint(recordBytes), "--throughput", "-1"}
	for _, property := range l.properties {
		args = append(args, "--command-property", property)
	}
	var consuming sync.WaitGroup
	consuming.Go(func() { consumer = run("ConsumerPerformance", "--timeout", fmt.Sprint(requestTimeoutMs)) })
	producer = run("ProducerPerformance", args...)
	consuming.Wait()
	return producer, consumer, context.Cause(ctx)
}

// producerSummary matches the last line of ProducerPerformance. The lines before it have no percentiles.
var producerSummary = regexp.MustCompile(`(?m)^(\d+) records sent, ([\d.]+) records/sec .* (\d+) ms 99th`)

func parseTools(producer, consumer string) (r toolsResult, err error) {
	number := func(text string) float64 {
		value, failed := strconv.ParseFloat(text, 64)
		if failed != nil {
			err = fmt.Errorf("the tools' summary lacks a number:\n%s\n%s", tail(producer), tail(consumer))
		}
		return value
	}

	match := producerSummary.FindStringSubmatch(producer)
	if match == nil {
		return r, fmt.Errorf("ProducerPerformance printed no summary:\n%s", tail(producer))
	}
	r.produced = number(match[1])
	r.producerRate = number(match[2])
	r.p99 = number(match[3])

	// ConsumerPerformance prints a header and, at the end, a line of values. The rate of fetching leaves out the time to join the group.
	var header []string
	values := map[string]string{}
	for line := range strings.Lines(consumer) {
		switch fields := strings.Split(strings.TrimSpace(line), ", "); {
		case fields[0] == "start.time":
			header = fields
		case len(fields) == len(header):
			for i, name := range header {
				values[name] = fields[i]
			}
		}
	}
	r.consumed = number(values["data.consumed.in.nMsg"])
	r.consumerRate = number(values["fetch.nMsg.sec"])
	return r, err
}

func tail(output string) string {
	return strings.TrimSpace(output[max(0, len(output)-toolsOutputMax):])
}

func (c *cluster) deleteTopic(ctx context.Context, topic string) error {
	deleted, err := ask[*kmsg.DeleteTopicsResponse](ctx, c.node(1).Address,
		&kmsg.DeleteTopicsRequest{Version: 3, TimeoutMillis: requestTimeoutMs, TopicNames: []string{topic}})
	if err != nil || len(deleted.Topics) == 0 {
		return errors.Join(err, errIncomplete)
	}
	return kerr.ErrorForCode(deleted.Topics[0].ErrorCode)
}
