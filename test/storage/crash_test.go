package storage

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"millrace/diskio"
	bt "millrace/test/brokertest"
	"millrace/test/checker"
)

// crashMachine is a broker under a mixed load that is killed again and again.
type crashMachine struct {
	load
	t *testing.T
	b *bt.Broker
}

// newCrashMachine starts the load: producers with and without idempotence and compression, a group of each protocol with three
// members and a fourth that joins and leaves, standalone commits, and topic creations and deletions.
func newCrashMachine(t *testing.T, b *bt.Broker) *crashMachine {
	const partitions = 9
	m := &crashMachine{t: t, b: b}
	m.Workload = checker.NewAlone(t, b, partitions, map[string]string{"segment.bytes": "1048576"})
	for _, idempotent := range []bool{true, true, false, false} {
		m.StartBulkyProducer(idempotent, 0)
	}
	m.startGroups(partitions, 3, 1)
	m.StartCommits()
	m.startTopics()
	return m
}

func (m *crashMachine) commitsInAll() (sum int64) {
	for group := range m.committed {
		for _, offset := range m.commits(group) {
			sum += offset
		}
	}
	return sum
}

// goOn waits until the producers and groups have made progress, and then a moment longer.
func (m *crashMachine) goOn() {
	m.t.Helper()
	acked, committed := m.Mark().Acked, m.commitsInAll()
	m.Await("producers and groups go on", func() bool { return m.Mark().Acked >= acked+500 && m.commitsInAll() > committed })
	<-time.After(rand.N(300 * time.Millisecond))
}

// restart starts the broker, which must have all commits and topics. Verify checks the records in the end.
func (m *crashMachine) restart() {
	m.t.Helper()
	m.b.Restart(m.t)
	m.checkCommits()
	m.checkTopics()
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
			defer m.Close()
			snapshots := 0.0
			rounds := crashRounds(t, 20, func(round int) {
				m.goOn()
				snapshots += m.b.Metric(t, "millrace_meta_snapshots_total")
				m.end(round)
				m.restart()
			})
			m.Verify()
			t.Logf("%d rounds, %.0f snapshots, %d topics", rounds, snapshots, len(m.exists))
		})
	}
}
