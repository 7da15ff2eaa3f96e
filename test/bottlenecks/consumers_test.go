package bottlenecks

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/perf/diagnosis"
)

// orders is slow enough for one consumer in Python, and comes in batches.
var orders = load{rate: 300, bytes: 100}

// twoCommits is how long librdkafka takes to join a group and commit twice.
const twoCommits = 14 * time.Second

// growing is how long a lag must grow to get that verdict, which takes up to two more commits.
const growing = twoCommits + 12*time.Second

func (s stage) produceOrders() { s.produce(orders, kgo.ProducerLinger(100*time.Millisecond)) }

func TestGrowingLag(t *testing.T) {
	run(t, func(s stage) {
		s.start("--partitions 12")
		others := s.startInnocents()
		s.produceOrders()
		s.app("process", 0.008)
		time.Sleep(growing)

		f := s.named(diagnosis.GrowingLag, `group "billing"`)
		match := regexp.MustCompile(`run (\d+) instead of 1`).FindStringSubmatch(f.Advice)
		if match == nil {
			t.Fatalf("want more members, got %q", f.Advice)
		}
		members, _ := strconv.Atoi(match[1])
		for range members - 1 {
			s.app("process", 0.008)
		}
		time.Sleep(twoCommits)
		others.curedHarmlessly(f)
	})
}

func TestGrowingLagWithIdleMembers(t *testing.T) {
	run(t, func(s stage) {
		s.start("--partitions 2")
		others := s.startInnocents()
		s.produceOrders()
		stops := []func(){s.app("process", 0.02), s.app("process", 0.02), s.app("process", 0.02)}
		time.Sleep(growing)

		f := s.named(diagnosis.GrowingLag, `group "billing"`)
		if !strings.Contains(f.Advice, "More members cannot help: each partition has") {
			t.Errorf("want no more members, got %q", f.Advice)
		}
		for _, stop := range stops {
			stop()
		}
		s.app("process", 0.001)
		time.Sleep(twoCommits)
		others.curedHarmlessly(f)
	})
}

func TestCatchingUpAndDeploying(t *testing.T) {
	run(t, func(s stage) {
		s.start("--partitions 6")
		s.startInnocents()
		stop := s.produce(load{rate: 10_000, bytes: 100})
		time.Sleep(3 * time.Second) // This builds a backlog of 30,000 records.
		stop()
		s.produceOrders()

		old := []func(){s.app("process", 0.003), s.app("process", 0.003)}
		time.Sleep(twoCommits)
		s.nothing(s.Nodes[1], "catching-up", "No limit of this load")
		for _, stop := range old {
			s.app("process", 0.003)
			stop()
		}
		for step := range 4 {
			s.nothing(s.Nodes[1], fmt.Sprint("deployed", step), "No limit of this load")
		}
	})
}

func TestPollInterval(t *testing.T) {
	for _, protocol := range []string{"classic", "consumer"} {
		t.Run(protocol, func(t *testing.T) {
			run(t, func(s stage) {
				s.start("--partitions 6")
				others := s.startInnocents()
				s.produce(load{rate: 10, bytes: 100})

				// The default of five minutes would only make the test longer. A classic member's session must not exceed it.
				settings := []string{"group.protocol=" + protocol}
				if protocol == "classic" {
					settings = append(settings, "session.timeout.ms=6000")
				}
				stop := s.app("process", 7, append(settings, "max.poll.interval.ms=6000")...)
				time.Sleep(20 * time.Second) // The member exceeds its poll interval twice.
				f := s.named(diagnosis.Rebalancing, "max.poll.interval.ms (6000)")

				stop()
				s.app("process", 7, append(settings, fmt.Sprint("max.poll.interval.ms=", s.advised(f, "max.poll.interval.ms")))...)
				time.Sleep(25 * time.Second) // Without the advice it would do so again.
				others.curedHarmlessly(f)
			})
		})
	}
}

func TestOpenTransaction(t *testing.T) {
	run(t, func(s stage) {
		s.start("--partitions 6")
		others := s.startInnocents()
		s.produceOrders()
		s.app("process", 0)
		stuck := s.client("culprit", kgo.TransactionalID("ledger"), kgo.TransactionTimeout(time.Minute))
		defer stuck.Close()
		s.Check(stuck.BeginTransaction())
		s.Check(stuck.ProduceSync(t.Context(), kgo.StringRecord("x")).FirstErr())
		time.Sleep(8 * time.Second) // The transaction is 10 s old at the end of the first window.

		f := s.named(diagnosis.OpenTransaction, `consumers of orders are held up by transaction "ledger"`)
		s.paste(f.Commands...)
		others.curedHarmlessly(f)
	})
}
