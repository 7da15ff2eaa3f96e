package main

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/bench/wire"
	"millrace/internal/sleep"
)

const (
	commitEvery = time.Millisecond
	commitCount = 10_000
	commitGroup = "bench-commits"
)

// commits measures one consumer that commits without waiting for the responses, as commitAsync does after every poll.
func (c *cluster) commits(ctx context.Context) error {
	topic, err := c.createTopic(ctx, ledBy(1))
	if err != nil {
		return err
	}
	var conn *wire.Conn
	if err := c.await(ctx, func() error {
		id, err := c.coordinator(ctx, 1, commitGroup)
		if err != nil {
			return err
		}
		if conn, err = wire.Dial(ctx, c.node(id).Address); err == nil {
			if err = committer(commitGroup, topic)(conn); err != nil {
				conn.Close()
			}
		}
		return err
	}); err != nil {
		return err
	}
	defer conn.Close()
	began, sent := time.Now(), make(chan error, 1)
	go func() { sent <- sendCommits(ctx, conn, topic, began) }()
	latencies, failures := make([]time.Duration, commitCount), 0
	for i := range latencies {
		frame, err := conn.Read()
		if err != nil {
			conn.Close()
			return errors.Join(err, <-sent)
		}
		latencies[i] = time.Since(began) - time.Duration(i)*commitEvery
		if frame[len(frame)-1] != 0 { // A response ends with the error code of its last partition.
			failures++
		}
	}
	slices.Sort(latencies)
	c.report("1,000 commits/s on one connection: failures", float64(failures))
	c.report("1,000 commits/s on one connection: p50, ms", latencies[commitCount/2].Seconds()*1000)
	c.report("1,000 commits/s on one connection: maximum, ms", latencies[commitCount-1].Seconds()*1000)
	return <-sent
}

func sendCommits(ctx context.Context, conn *wire.Conn, topic string, began time.Time) (err error) {
	formatter := kmsg.NewRequestFormatter()
	for i := 0; i < commitCount && err == nil; i++ {
		sleep.For(ctx, time.Until(began.Add(time.Duration(i)*commitEvery)))
		err = conn.Write(formatter.AppendRequest(nil, commitRequest(commitGroup, topic, int64(i)), int32(i)))
	}
	return err
}
