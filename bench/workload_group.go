package bench

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/internal/sleep"
)

// This file has workload G1, which measures the coordinator of a classic consumer group; no record is produced or fetched. A member is
// one raw connection. The workloads of transactions and share groups find their coordinators with awaitCoordinator too.

const (
	// groupRounds is the number of rebalances that are measured.
	groupRounds = 20
	// groupSession is added to the members' session timeout, which must outlast the measurement of commits because members send
	// no heartbeats during it.
	groupSession     = time.Minute
	groupDurationMax = 10 * time.Minute
	coordinatorTries = 300 // Attempts to find a coordinator, slowPollEvery apart.
)

// UnitPerSecond is the only unit of an Extra for which higher is better.
const UnitPerSecond = "1/s"

// runGroup runs G1: members form a group, rebalance repeatedly, and commit offsets.
func runGroup(ctx context.Context, r *runner, s Settings) ([]*Figures, error) {
	r.phase = "preparing"
	t, err := r.createTopic(ctx, s.Partitions, nil)
	if err != nil {
		return nil, err
	}
	name := t.name // The topic's name is unique to this run.
	address, err := r.awaitCoordinator(ctx, coordinatorOfGroup, name, func(address string) error { return r.probeCoordinator(ctx, address, name) })
	if err != nil {
		return nil, err
	}

	r.phase = "forming the group"
	members, err := r.connectMembers(ctx, t, address, s)
	defer r.deleteGroup(ctx, name, members)
	if err != nil {
		return nil, err
	}
	formed, err := r.formGroup(ctx, members)
	if err != nil {
		return nil, err
	}

	r.phase = "joining again"
	again, err := r.measureRebalances(ctx, members, groupRounds)
	if err != nil {
		return nil, err
	}

	f, err := r.measureCommits(ctx, members, s)
	if err != nil {
		return nil, err
	}
	rate := f.Fetched.RequestsPerSecond
	f.Fetched = nil // The requests were commits, not fetches.
	f.describe(r.part, s)

	slices.Sort(again)
	f.Extras = []Extra{
		{"group formed in, delay of the broker included", formed.Seconds(), "s"},
		{"last join to last assignment, median", again[len(again)/2].Seconds() * 1000, "ms"},
		{"last join to last assignment, longest", again[len(again)-1].Seconds() * 1000, "ms"},
		{"offset commits", rate, UnitPerSecond},
	}
	return []*Figures{f}, nil
}

// awaitCoordinator returns the address of the coordinator of a group or transactional ID, once probe succeeds there. It retries
// because some brokers must first create and load an internal topic.
func (r *runner) awaitCoordinator(ctx context.Context, kind int8, key string, probe func(address string) error) (string, error) {
	for try := 1; ; try++ {
		address, err := r.findCoordinator(ctx, kind, key)
		if err == nil {
			err = probe(address)
		}
		if err == nil {
			return address, nil
		}

		// In a cluster, a failed connection is worth another try too, since the coordinator may move.
		retriable := kerr.IsRetriable(err) || (r.clustered() && isTransient(err))
		if try == coordinatorTries || !retriable {
			return "", fmt.Errorf("find the coordinator of %s: %w", key, err)
		}
		if !sleep.For(ctx, slowPollEvery) {
			return "", context.Cause(ctx)
		}
	}
}

func (r *runner) findCoordinator(ctx context.Context, kind int8, key string) (string, error) {
	req := kmsg.NewPtrFindCoordinatorRequest()
	req.CoordinatorType = kind
	req.CoordinatorKey = key
	req.CoordinatorKeys = []string{key}
	res, err := req.RequestWith(ctx, r.client)
	if err != nil {
		return "", err
	}

	host, port := res.Host, res.Port
	code := res.ErrorCode
	if len(res.Coordinators) > 0 { // From version 4 on, the answer is a list.
		first := res.Coordinators[0]
		host, port = first.Host, first.Port
		code = first.ErrorCode
	}
	return net.JoinHostPort(host, strconv.Itoa(int(port))), kerr.ErrorForCode(code)
}

// probeCoordinator returns a retriable error if the broker does not coordinate the group yet. It sends a heartbeat from an unknown
// member, which a working coordinator rejects with another error.
func (r *runner) probeCoordinator(ctx context.Context, address, group string) error {
	ctx, disconnect := context.WithCancel(ctx)
	defer disconnect()
	conn, err := r.options.Dialer.Dial(ctx, address)
	if err != nil {
		return err
	}

	unknown := newMember(conn, group, "")
	err = unknown.heartbeat()
	for _, early := range []error{kerr.NotCoordinator, kerr.CoordinatorLoadInProgress, kerr.CoordinatorNotAvailable} {
		if errors.Is(err, early) {
			return err
		}
	}
	var refused *kerr.Error
	if errors.As(err, &refused) {
		return nil
	}
	return err
}

// connectMembers connects s.Connections members. On failure it still returns those that are connected.
func (r *runner) connectMembers(ctx context.Context, t *topic, address string, s Settings) ([]*member, error) {
	var all []*member
	for range s.Connections {
		conn, err := r.options.Dialer.Dial(ctx, address)
		if err != nil {
			return all, err
		}
		m := newMember(conn, t.name, t.name)
		m.sessionMs = int32((groupSession + 2*(s.Duration+s.Warmup)).Milliseconds())
		all = append(all, m)
	}
	return all, nil
}

// formGroup joins all members for the first time and returns the time until the last one had its assignment. A broker without an
// initial rebalance delay starts with the members that have arrived, which then have to rejoin.
func (r *runner) formGroup(ctx context.Context, members []*member) (time.Duration, error) {
	began := r.clock.now()
	assigned := make([]int64, len(members))
	generations := make([]atomic.Int32, len(members))
	err := r.forAllMembers(ctx, members, func(i int, m *member) error {
		for {
			err := m.join(0)
			if err == nil {
				err = m.sync()
			}
			if err == nil {
				assigned[i] = r.clock.now()
				generations[i].Store(m.generation)
				err = m.awaitOthers(ctx, generations)
			}
			if !errors.Is(err, kerr.RebalanceInProgress) {
				return err
			}
		}
	})
	return time.Duration(slices.Max(assigned) - began), err
}

// awaitOthers returns nil once all members are in this member's generation, or kerr.RebalanceInProgress if it must rejoin. generations
// holds the one in which each member last got an assignment.
func (m *member) awaitOthers(ctx context.Context, generations []atomic.Int32) error {
	for {
		same := 0
		for i := range generations {
			if generations[i].Load() == m.generation {
				same++
			}
		}
		if same == len(generations) {
			return nil
		}

		if err := m.heartbeat(); err != nil {
			return err
		}
		if !sleep.For(ctx, pollEvery) {
			return context.Cause(ctx)
		}
	}
}

// forAllMembers runs f concurrently for all members and waits for it. If one fails, all connections are closed, since the other
// members would wait for that one.
func (r *runner) forAllMembers(ctx context.Context, members []*member, f func(i int, m *member) error) error {
	errs := make(chan error, len(members))
	var group sync.WaitGroup
	for i, m := range members {
		group.Go(func() {
			if err := f(i, m); err != nil {
				errs <- err // The first error causes the later ones.
				for _, other := range members {
					other.conn.Close()
				}
			}
		})
	}
	group.Wait()

	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	select {
	case err := <-errs:
		return err
	default:
		return nil
	}
}

// measureRebalances makes all members rejoin the given number of times. For each round it returns the time from the last JoinGroup request
// to the last assignment. join puts the round's number into the subscription, so that the coordinator sees a change and rebalances;
// formGroup has used 0.
func (r *runner) measureRebalances(ctx context.Context, members []*member, rounds int) ([]time.Duration, error) {
	var all []time.Duration
	for round := range rounds {
		joined := make([]int64, len(members))
		assigned := make([]int64, len(members))
		err := r.forAllMembers(ctx, members, func(i int, m *member) error {
			joined[i] = r.clock.now()
			if err := m.join(round + 1); err != nil {
				return err
			}
			err := m.sync()
			assigned[i] = r.clock.now()
			return err
		})
		if err != nil {
			return nil, err
		}

		for _, m := range members {
			if m.generation != members[0].generation {
				return nil, fmt.Errorf("group %s: members are in generations %d and %d after all joined",
					m.group, members[0].generation, m.generation)
			}
		}
		all = append(all, time.Duration(slices.Max(assigned)-slices.Max(joined)))
	}
	return all, nil
}

// measureCommits measures the rate of offset commits, and checks that the broker stored the last one of each partition. The members
// run as the measurement's readers, so the figures have the commits as the requests of Fetched.
func (r *runner) measureCommits(ctx context.Context, members []*member, s Settings) (*Figures, error) {
	m := r.newMeasurement(s)
	m.readLatencyName = "commit"
	m.timeline.every = 0 // Intervals count records, and commits have none.
	var committers []*committer
	for i, of := range members {
		c := &committer{member: of, clock: r.clock, gate: m.gate, partition: int32(i)}
		c.latency = newRecorder()
		committers = append(committers, c)
	}
	m.readers = workers(committers)

	f, err := m.run(ctx)
	if err != nil {
		return nil, err
	}

	kept, err := r.adm.FetchOffsets(ctx, members[0].group)
	if err != nil {
		return nil, err
	}
	for _, c := range committers {
		o, ok := kept.Lookup(c.topic, c.partition)
		if !ok || o.Err != nil || o.At != c.offset {
			return nil, fmt.Errorf("group %s has offset %d of partition %d (%v); %d was committed",
				c.group, o.At, c.partition, o.Err, c.offset)
		}
	}
	return f, nil
}

// deleteGroup makes the members leave and deletes the group. If ctx is done, their connections are closed already, so it only tries the
// deletion. Errors are ignored: the broker expires whatever remains, and the topic is deleted separately.
func (r *runner) deleteGroup(ctx context.Context, group string, members []*member) {
	var left sync.WaitGroup
	for _, m := range members {
		left.Go(func() {
			if ctx.Err() == nil && m.id != "" {
				m.leave()
			}
			m.conn.Close()
		})
	}
	left.Wait()

	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), pingTimeout)
	defer cancel()
	_, _ = r.adm.DeleteGroups(ctx, group)
}
