package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/bench/sample"
)

// This file shapes and counts the traffic of the benchmark's own network namespace, in which only loopback exists.

// headerBytes is what IPv4 and TCP with timestamps add to a packet.
const headerBytes = 52

// shapeLoopback limits all traffic until the returned function is called. The burst is small, so that a link on which the consumer or the
// broker pauses does not make up for that later.
func shapeLoopback(ctx context.Context, mbit int) (lift func() error, err error) {
	if !isolated() {
		return nil, errors.New("the host's own loopback device must not be shaped")
	}
	tc := func(ctx context.Context, args string) error {
		if out, err := exec.CommandContext(ctx, "tc", strings.Fields(args)...).CombinedOutput(); err != nil {
			return fmt.Errorf("tc %s: %w: %s", args, err, out)
		}
		return nil
	}
	lift = func() error { return tc(context.WithoutCancel(ctx), "qdisc del dev lo root") }
	return lift, tc(ctx, fmt.Sprintf("qdisc replace dev lo root tbf rate %dmbit burst 256kb latency 100ms", mbit))
}

// loopbackBytes returns how many bytes all connections have carried, without the headers of their packets.
func loopbackBytes() (int64, error) {
	devices, err := os.ReadFile("/proc/net/dev")
	if err != nil {
		return 0, err
	}
	_, counters, _ := strings.Cut(string(devices), " lo:")
	var bytes, packets int64
	if _, err := fmt.Sscan(counters, &bytes, &packets); err != nil {
		return 0, fmt.Errorf("read the counters of lo in /proc/net/dev: %w", err)
	}
	return bytes - packets*headerBytes, nil
}

// replayBytes reads a whole topic, and returns the bytes that the consumer got for a record.
func (c *cluster) replayBytes(ctx context.Context, h *sample.History, options ...kgo.Opt) (float64, error) {
	return h.Replay(ctx, c.node(1).Address, options...)
}
