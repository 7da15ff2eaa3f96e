package bench

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/bench/wire"
	"millrace/internal/sleep"
)

// A route connects a worker of a raw load, which is a producer or a reader without a client library, to the leaders of its partitions,
// and follows them when they change. With a single broker nothing can move, so every error is final.

const (
	retryBackoff = 100 * time.Millisecond // This is the Java client's retry.backoff.ms.
	// leaderlessMax is how long a partition may be without a leader. It is below stallMax, whose error says less.
	leaderlessMax = stallMax - 5*time.Second
	// silenceMax is how long a worker waits for a response before it asks whether its leaders are still the same.
	silenceMax = time.Second
)

// route is a worker's way to the leaders of its partitions. It begins as one connection, and has one for each leader once the
// partitions have moved apart.
type route struct {
	runner     *runner
	topic      *topic
	partitions []int32
	leaders    []string // by partition of the topic
	opened     func()   // Called whenever links has been replaced.

	links      map[string]*link // By address; nil while closed.
	connected  context.Context  // Its end closes the links.
	disconnect context.CancelFunc
}

// link is a connection, with the requests that wait for its next write.
type link struct {
	conn *wire.Conn
	out  []byte
}

// connect opens the route ahead of the measurement. In a cluster it ignores a transient error and leaves the route closed, for
// followLeaders to open.
func (r *route) connect(ctx context.Context) error {
	r.leaders = r.topic.leaders
	r.connected, r.disconnect = context.WithCancel(ctx)
	if err := r.open(); err != nil && !(r.runner.clustered() && isTransient(err)) {
		return err
	}
	return nil
}

// open connects to the leader of each partition.
func (r *route) open() error {
	links := map[string]*link{}
	for _, partition := range r.partitions {
		address := r.leaders[partition]
		if address == "" {
			return fmt.Errorf("partition %d: %w", partition, kerr.LeaderNotAvailable)
		}
		if links[address] == nil {
			conn, err := r.runner.options.Dialer.Dial(r.connected, address)
			if err != nil {
				return err
			}
			links[address] = &link{conn: conn}
		}
	}
	r.links = links
	r.opened()
	return nil
}

// byLeader returns the links that lead to some partitions, and the partitions of each.
func (r *route) byLeader(partitions []int32) (links []*link, led [][]int32) {
	for _, partition := range partitions {
		l := r.links[r.leaders[partition]]
		i := slices.Index(links, l)
		if i < 0 {
			i = len(links)
			links = append(links, l)
			led = append(led, nil)
		}
		led[i] = append(led[i], partition)
	}
	return links, led
}

// followLeaders runs work, and in a cluster runs it again on new connections whenever it fails with a transient error. It gives up
// when the worker's tally t has counted no response for leaderlessMax.
func (r *route) followLeaders(ctx context.Context, t *tally, work func() error) error {
	answered := int64(-1)
	var since time.Time
	for {
		err := r.try(ctx, t, work)
		switch {
		case err != nil && ctx.Err() != nil:
			return context.Cause(ctx)
		case err == nil || !r.runner.clustered():
			return err
		case !isTransient(err) && !errors.Is(err, context.Canceled): // A cancellation here means that watch has disconnected.
			return err
		case t.requests.Load() != answered:
			answered = t.requests.Load()
			since = time.Now()
		case time.Since(since) > leaderlessMax:
			return fmt.Errorf("no leader has served the request for %v: %v", leaderlessMax, err)
		}

		r.topic.moved.Store(true) // The check of the end offsets now allows for batches that were stored twice or lost.
		r.disconnect()
		r.links = nil
		r.connected, r.disconnect = context.WithCancel(ctx)

		sleep.For(ctx, retryBackoff)
		if leaders, err := r.currentLeaders(ctx); err == nil {
			r.leaders = leaders
		}
	}
}

// try opens the route if it is closed, and runs work once. In a cluster it watches the leaders meanwhile.
func (r *route) try(ctx context.Context, t *tally, work func() error) error {
	// The links may have been opened ahead of the measurement under another context, so the end of ctx would not close them.
	defer context.AfterFunc(ctx, r.disconnect)()
	if r.runner.clustered() {
		var watching sync.WaitGroup
		defer watching.Wait()
		ctx, stop := context.WithCancel(ctx)
		defer stop()
		watching.Go(func() { r.watch(ctx, t) })
	}

	if r.links == nil {
		if err := r.open(); err != nil {
			return err
		}
	}
	return work()
}

// watch disconnects from a leader that is silent and has been replaced, since a frozen or unreachable node closes no connection.
func (r *route) watch(ctx context.Context, t *tally) {
	for before := t.requests.Load(); sleep.For(ctx, silenceMax); before = t.requests.Load() {
		if t.requests.Load() != before {
			continue
		}
		leaders, err := r.currentLeaders(ctx)
		if err == nil && slices.ContainsFunc(r.partitions, func(p int32) bool { return leaders[p] != r.leaders[p] }) {
			r.disconnect()
			return
		}
	}
}

// currentLeaders returns the address of each partition's leader, or "" where there is none. It gives up soon, because the question may
// have gone to the node that is silent.
func (r *route) currentLeaders(ctx context.Context) ([]string, error) {
	ctx, cancel := context.WithTimeout(ctx, silenceMax)
	defer cancel()
	return r.runner.leadersOf(ctx, r.topic)
}

// isTransient reports whether err is of the kind that a change of a leader or coordinator causes. CORRUPT_MESSAGE is retriable in the
// protocol, but no such change causes it.
func isTransient(err error) bool {
	return (kerr.IsRetriable(err) && !errors.Is(err, kerr.CorruptMessage)) ||
		errors.As(err, new(*net.OpError)) || errors.Is(err, net.ErrClosed) || errors.Is(err, context.DeadlineExceeded) ||
		errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF)
}

// retry calls ask, and in a cluster repeats it for up to leaderlessMax while it fails with a transient error.
func (a *admin) retry(ctx context.Context, ask func(ctx context.Context) error) error {
	for began := time.Now(); ; {
		err := ask(ctx)
		if err == nil || !a.clustered() || !isTransient(err) || time.Since(began) > leaderlessMax || !sleep.For(ctx, retryBackoff) {
			return err
		}
	}
}
