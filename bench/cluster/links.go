package main

import (
	"context"
	"errors"
	"fmt"

	"millrace/bench"
)

// metricOnTheWire counts what leaders send to followers in other racks, after compression and before TLS.
const metricOnTheWire = "millrace_replication_cross_rack_wire_bytes_total"

// linkLoad is a part of the production load.
type linkLoad struct {
	part   int
	random bool // Its values are random bytes, which the producers do not compress.
}

// links measures what replication between three racks sends and costs, without and with compression.
func (k *contest) links(ctx context.Context) error {
	var phases []phase
	for _, l := range []linkLoad{{part: 1}, {part: 2}, {part: 2, random: true}} {
		phases = append(phases, l.measure)
	}
	k.alternate(ctx, "links", phases)
	return nil
}

func (l linkLoad) measure(c *cluster, ctx context.Context) error {
	var begin, end float64
	var scraped error
	o := bench.Options{
		Workload: "R1",
		Parts:    []int{l.part},
		Given:    []string{"duration"},
		Settings: bench.Settings{Duration: c.linkTime},
		Mark: func() {
			sent, err := c.metric(ctx, metricOnTheWire)
			begin, end = end, sent
			scraped = errors.Join(scraped, err)
		},
	}
	if l.random {
		o.Given = append(o.Given, "size", "codec")
		o.Settings.Size = recordBytes
		o.Settings.Codec = "none"
		o.Settings.RandomBytes = true
		o.WholePool = true
	}

	parts, err := c.runWorkload(ctx, o)
	if err = errors.Join(err, scraped); err != nil {
		return err
	}
	if end == begin {
		return fmt.Errorf("%s has not grown: does this build have it?", metricOnTheWire)
	}

	f := parts[0]
	name := f.Part
	if l.random {
		name += ", random bytes"
	}
	records := float64(f.Produced.Records)
	followers := float64(len(c.nodes) - 1)
	c.reportPaired(name+": bytes to a follower per record", (end-begin)/followers/records)
	c.reportPaired(name+": CPU of all nodes per record, us", f.Broker.CPUSeconds*1e6/records)
	c.report(name+": bytes from a producer per record", float64(f.Produced.SentBytes)/records)
	c.report(name+": records per batch", records/float64(f.Produced.Batches))
	c.report(name+": acknowledged records/s", f.Produced.RecordsPerSecond)
	return nil
}
