package bench

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/internal/sleep"
)

const (
	recoveryMax  = 15 * time.Minute // some brokers open 10,000 partitions slowly
	recoveryPoll = 5 * time.Millisecond
)

// runRecovery runs S3: a broker with much data or many partitions is killed and restarted. It counts as ready once it reports
// every partition's end offset, which must match what was acknowledged.
func runRecovery(ctx context.Context, r *runner, s Settings) ([]*Figures, error) {
	filled, err := r.fillForRecovery(ctx, s)
	if err != nil {
		return nil, err
	}

	r.phase = "killing and starting the broker"
	began, err := r.options.Restart(ctx)
	if err != nil {
		return nil, err
	}

	ctx, cancel := context.WithTimeoutCause(ctx, recoveryMax, fmt.Errorf("the broker is not ready %v after it was killed", recoveryMax))
	defer cancel()
	for _, h := range filled {
		if err := r.awaitRecovered(ctx, h); err != nil {
			return nil, err
		}
	}
	took := time.Since(began)

	// Run needs the admin client to delete the topics.
	if err := r.reconnect(ctx); err != nil {
		return nil, err
	}
	f := &Figures{Part: r.part, Settings: s, Seconds: took.Seconds(), Extras: []Extra{{"ready after SIGKILL", took.Seconds(), "s"}}}
	return []*Figures{f}, nil
}

// filledTopic is a topic with the end offsets of its partitions.
type filledTopic struct {
	topic *topic
	ends  []int64
}

// fillForRecovery fills the broker with the data that it has to recover: s.Bytes in one topic or, with roleMany, a record in each of
// s.Partitions partitions.
func (r *runner) fillForRecovery(ctx context.Context, s Settings) ([]filledTopic, error) {
	if s.Role != roleMany {
		l, err := r.prepare(ctx, s)
		if err != nil {
			return nil, err
		}
		ends, err := r.fill(ctx, l, s.Bytes)
		return []filledTopic{{l.topic, ends}}, err
	}

	_, topics, err := r.createManyPartitions(ctx, s.Partitions)
	if err != nil {
		return nil, err
	}
	var filled []filledTopic
	for _, t := range topics {
		ends, err := r.endOffsets(ctx, t)
		if err != nil {
			return nil, err
		}
		filled = append(filled, filledTopic{t, ends})
	}
	return filled, nil
}

// awaitRecovered polls over fresh connections until the broker reports end offsets, and checks that they are unchanged.
func (r *runner) awaitRecovered(ctx context.Context, h filledTopic) error {
	for {
		ends, err := r.askEndOffsets(ctx, h.topic)
		if err == nil && slices.Equal(ends, h.ends) {
			return nil
		}
		if err == nil {
			return fmt.Errorf("after SIGKILL: %w", compareEndOffsets(h.topic, ends, h.ends))
		}
		if !sleep.For(ctx, recoveryPoll) {
			return fmt.Errorf("%w (%v)", context.Cause(ctx), err)
		}
	}
}

// reconnect pings until the client has replaced its connections to the killed broker.
func (r *runner) reconnect(ctx context.Context) error {
	for {
		err := r.client.Ping(ctx)
		if err == nil {
			return nil
		}
		if !sleep.For(ctx, recoveryPoll) {
			return fmt.Errorf("%w (%v)", context.Cause(ctx), err)
		}
	}
}

// askEndOffsets asks through a new client, which has no connection to the killed broker and no backoff from it.
func (r *runner) askEndOffsets(ctx context.Context, t *topic) ([]int64, error) {
	retry := func(int) time.Duration { return recoveryPoll }
	a, err := connect(ctx, r.options.Broker, "", kgo.RetryBackoffFn(retry))
	if err != nil {
		return nil, err
	}
	defer a.close()
	return a.endOffsets(ctx, t)
}
