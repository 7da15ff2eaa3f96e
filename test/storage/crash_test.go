package storage

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/diskio"
	bt "millrace/test/brokertest"
)

// crashMachine is a broker under a mixed load that is killed again and again.
type crashMachine struct {
	t       *testing.T
	ctx     context.Context
	b       *bt.Broker
	topic   bt.Topic
	writers []*numbered
	groups  []*readers
	simple  *readers // offsets without members: many changes of the cluster state
	topics  comings

	over    atomic.Bool // stops the producers
	stop    context.CancelFunc
	writing sync.WaitGroup
	others  sync.WaitGroup
}

// dues is the state that a killed broker must have after its restart.
type dues struct {
	committed  [][]int64
	made, gone []string
}

// newCrashMachine starts the load: a producer for each partition (every third without idempotence), a group of each protocol
// with three members and a fourth that joins and leaves, standalone commits, and topic creations and deletions.
func newCrashMachine(t *testing.T, b *bt.Broker) *crashMachine {
	const partitions, members = 9, 3
	m := &crashMachine{
		t:      t,
		b:      b,
		topic:  b.NewTopic(t, partitions, map[string]string{"segment.bytes": "1048576", bt.KeepCompressed: "true"}),
		topics: comings{gone: map[string]bool{}},
	}
	m.ctx, m.stop = context.WithCancel(t.Context())
	for p := range int32(partitions) {
		n := &numbered{partition: p, idempotent: p%3 != 0}
		m.writers = append(m.writers, n)
		m.writing.Go(func() { n.produce(t, m.ctx, b.Addr, m.topic.Name, &m.over) })
	}
	m.groups = []*readers{{name: bt.FreshName("classic")},
		{name: bt.FreshName("modern"), protocol: []kgo.Opt{kgo.ServerSideBalancer(), kgo.Balancers(kgo.StickyBalancer())}}}
	m.simple = &readers{name: bt.FreshName("simple"), committed: make([]atomic.Int64, 1)}
	for _, g := range m.groups {
		g.committed, g.seen = make([]atomic.Int64, partitions), make([]offsetSet, partitions)
		for range members {
			m.others.Go(func() { g.member(t, m.ctx, b, m.topic) })
		}
		m.others.Go(func() {
			for m.ctx.Err() == nil && !m.over.Load() {
				visit, cancel := context.WithTimeout(m.ctx, rand.N(2*time.Second))
				g.member(t, visit, b, m.topic)
				cancel()
			}
		})
	}
	m.others.Go(m.commit)
	m.others.Go(func() { m.topics.run(t, m.ctx, b.Addr) })
	return m
}

// commit commits rising offsets of one partition, one after the other.
func (m *crashMachine) commit() {
	c, err := kgo.NewClient(kgo.SeedBrokers(m.b.Addr), kgo.AlwaysRetryEOF(),
		kgo.RetryBackoffFn(func(int) time.Duration { return 20 * time.Millisecond }))
	if err != nil {
		m.t.Error(err)
		return
	}
	defer c.Close()
	for offset := int64(1); m.ctx.Err() == nil; offset++ {
		var offsets kadm.Offsets
		offsets.AddOffset(m.topic.Name, 0, offset, -1)
		if kadm.NewClient(c).CommitAllOffsets(m.ctx, m.simple.name, offsets) == nil {
			m.simple.committed[0].Store(offset)
		}
	}
}

func (m *crashMachine) counts() (acked, committed int64) {
	for _, n := range m.writers {
		acked += n.acked.Load()
	}
	for _, g := range m.groups {
		for _, offset := range g.acknowledged() {
			committed += offset
		}
	}
	return acked, committed
}

// goOn waits until the producers and groups have made progress, and then a moment longer.
func (m *crashMachine) goOn() {
	m.t.Helper()
	acked, committed := m.counts()
	bt.Eventually(m.t, "producers and groups go on", func() bool {
		a, c := m.counts()
		return m.t.Failed() || a >= acked+500 && c > committed
	})
	<-time.After(rand.N(300 * time.Millisecond))
}

// due is called while the broker is down. Everything acknowledged by then came from that broker, so it must survive the
// restart.
func (m *crashMachine) due() (d dues) {
	for _, g := range append(m.groups, m.simple) {
		d.committed = append(d.committed, g.acknowledged())
	}
	d.made, d.gone = m.topics.due()
	return d
}

func (m *crashMachine) check(d dues) {
	m.t.Helper()
	checkCommitted(m.t, m.ctx, m.b, m.topic, append(m.groups, m.simple), d.committed)
	m.topics.check(m.t, m.ctx, m.b.Addr, d.made, d.gone)
}

// finish waits until all is written and read, and checks every record.
func (m *crashMachine) finish() {
	m.t.Helper()
	m.over.Store(true)
	m.writing.Wait()
	missing := func() int64 { return m.groups[0].missing(m.writers) + m.groups[1].missing(m.writers) }
	for left := missing(); left > 0 && !m.t.Failed(); left = missing() {
		bt.Eventually(m.t, fmt.Sprint("groups get on with the last ", left, " records"), func() bool { return missing() < left })
	}
	m.stop()
	m.others.Wait()
	for _, n := range m.writers {
		n.check(m.t, m.b, m.topic)
	}
	acked, committed := m.counts()
	m.t.Logf("%d records, offsets up to %d committed by groups and %d times alone, %d topics made and deleted",
		acked, committed, m.simple.committed[0].Load(), len(m.topics.gone))
}

// signal sends a signal to the broker.
func (m *crashMachine) signal(s syscall.Signal) {
	if err := syscall.Kill(m.b.Pid, s); err != nil {
		m.t.Error(err)
	}
}

// freeze stops the broker's threads. Kernel work on their behalf continues.
func (m *crashMachine) freeze() {
	m.t.Helper()
	m.signal(syscall.SIGSTOP)
	bt.Eventually(m.t, "threads stand still", func() bool {
		threads, err := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/stat", m.b.Pid))
		for _, thread := range threads {
			var raw []byte
			raw, err = os.ReadFile(thread)
			if err != nil {
				break
			}
			// The state follows the name in parentheses. A thread in state D is waiting in the kernel, and stops before it
			// returns.
			if at := bytes.LastIndexByte(raw, ')'); !strings.Contains("TD", string(raw[at+2:at+3])) {
				return false
			}
		}
		return err == nil
	})
}

// end kills the broker in a way that depends on the round.
func (m *crashMachine) end(round int) {
	switch round % 4 {
	case 1: // stopped for a while, then killed while its clients catch up
		m.signal(syscall.SIGSTOP)
		<-time.After(rand.N(500 * time.Millisecond))
		m.signal(syscall.SIGCONT)
		<-time.After(rand.N(50 * time.Millisecond))
		m.b.Kill(m.t)
	case 2: // killed, and again as soon as it is back
		m.b.Kill(m.t)
		m.b.Restart(m.t)
		<-time.After(rand.N(50 * time.Millisecond))
		m.b.Kill(m.t)
	case 3:
		m.b.Stop(m.t)
	default:
		m.b.Kill(m.t)
	}
}

// crashSettings returns the settings for a crashMachine's broker. Members learn of a rebalance quickly. A member that left
// while the broker was down stays in its group until its session expires.
func crashSettings(more ...string) map[string]string {
	return bt.ConsumerSettings(append([]string{"group.consumer.session.timeout.ms", "3000",
		"group.consumer.heartbeat.interval.ms", "100", "auto.create.topics.enable", "false"}, more...)...)
}

// crashRounds calls round MILLRACE_TEST_CRASH_ROUNDS times (default few), stopping early if MILLRACE_TEST_TIME has passed. It
// returns the number of rounds.
func crashRounds(t *testing.T, few uint64, round func(n int)) (rounds int) {
	most, span := int(bt.Number(t, "MILLRACE_TEST_CRASH_ROUNDS", few)), bt.TimeLimit(t)
	for began := time.Now(); rounds < most && (span == 0 || time.Since(began) < span); rounds++ {
		round(rounds)
	}
	return rounds
}

// TestCrashes repeatedly kills a broker of each backend under producers, groups and topic changes. No acknowledged record may
// be lost or wrong, idempotent producers' records appear once and in order, each group reads all records, and acknowledged
// commits and topic changes survive.
func TestCrashes(t *testing.T) {
	bt.Long(t)
	backends := []string{diskio.BackendPosix, diskio.BackendRing}
	if backend := os.Getenv("MILLRACE_TEST_BACKEND"); backend != "" {
		backends = []string{backend}
	}
	for _, backend := range backends {
		t.Run(backend, func(t *testing.T) {
			if fs, err := diskio.Open(t.TempDir(), diskio.Options{Backend: backend}); err != nil {
				t.Skip(err)
			} else {
				fs.Close()
			}
			m := newCrashMachine(t, bt.Start(t, crashSettings("millrace.io.backend", backend)))
			defer m.stop()
			snapshots := 0.0
			rounds := crashRounds(t, 20, func(round int) {
				m.goOn()
				snapshots += m.b.Metric(t, "millrace_meta_snapshots_total")
				m.end(round)
				due := m.due()
				m.b.Restart(t)
				m.check(due)
			})
			m.finish()
			t.Logf("%d rounds, %.0f snapshots", rounds, snapshots)
		})
	}
}
