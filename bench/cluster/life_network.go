package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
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

// receivedBytes is a hook that counts a client's responses.
type receivedBytes struct{ atomic.Int64 }

// OnBrokerRead implements kgo.HookBrokerRead.
func (r *receivedBytes) OnBrokerRead(_ kgo.BrokerMetadata, _ int16, bytes int, _, _ time.Duration, _ error) {
	r.Add(int64(bytes))
}

// replayBytes reads a whole topic, and returns the bytes that the consumer got for a record.
func (c *cluster) replayBytes(ctx context.Context, h *history, options ...kgo.Opt) (float64, error) {
	var received receivedBytes
	records, err := c.readBack(ctx, h, append(options, kgo.WithHooks(&received))...)
	return float64(received.Load()) / float64(records), err
}
