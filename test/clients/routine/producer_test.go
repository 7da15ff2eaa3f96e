package routine

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"
)

const (
	// The sends of a burst overlap.
	burstSends = 3
	burstPause = time.Second
	// lastBursts follow an event, so that each client meets it.
	lastBursts = 3
	// silenceMax is how long a producer that has begun may report no outcome. It is more than a request's timeout, and less than patience,
	// since some clients do stall, on Kafka too.
	silenceMax = 45 * time.Second
	// unansweredMax limits the records without an outcome. The next burst waits.
	unansweredMax = 60
)

// sent is a record that a producer was given. Its value is unique, and its key is the producer's name.
type sent struct {
	partition
	value           string
	answered, acked bool
	failure         string
	judged, faulty  bool
}

// producer is a client that writes. Its own topic has its name.
type producer struct {
	library
	name      string
	guarantee guarantee
	*process

	mu         sync.Mutex
	sent       []*sent
	unanswered map[string]*sent // by value
	count      int
	heardAt    time.Time // of the last outcome of this process; zero before the first
	stuck      bool      // It has stalled or ended, and gets no more records until it is restarted.
}

func (p *producer) handle(words []string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if s := p.unanswered[words[1]]; s != nil {
		s.answered = true
		s.acked = words[0] == "ok"
		s.failure = strings.Join(words[2:], " ")
		delete(p.unanswered, s.value)
		p.heardAt = time.Now()
	}
}

// send writes bursts to the partitions until done is closed, and then the last ones. It returns when all have their outcomes.
func (p *producer) send(to []partition, done <-chan struct{}) {
	for left := lastBursts; left > 0 && !p.stuck; {
		select {
		case <-done:
			left--
			time.Sleep(burstPause / 4)
		case <-time.After(burstPause):
		}
		for range burstSends {
			fmt.Fprintln(p.input, p.nextLine(to)) // If the program has ended, no outcome comes.
		}
		p.awaitOutcomes(unansweredMax)
	}
	p.awaitOutcomes(0)
}

func (p *producer) nextLine(to []partition) string {
	p.mu.Lock()
	defer p.mu.Unlock()
	var words []string
	for _, target := range to {
		p.count++
		s := &sent{partition: target, value: fmt.Sprint(p.name, "/", p.count)}
		p.sent = append(p.sent, s)
		p.unanswered[s.value] = s
		words = append(words, target.topic, fmt.Sprint(target.number), p.name, s.value)
	}
	return strings.Join(words, " ")
}

func (p *producer) awaitOutcomes(unanswered int) {
	if p.stuck {
		return
	}
	began := time.Now()
	inTime(func() bool {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.stuck = len(p.unanswered) > unanswered
		silent := !p.heardAt.IsZero() && min(time.Since(began), time.Since(p.heardAt)) > silenceMax
		return !p.stuck || silent || p.ended()
	})
}

// forget ends the checks of the records of a topic, which is about to lose some.
func (p *producer) forget(topic string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.sent = slices.DeleteFunc(p.sent, func(s *sent) bool { return s.topic == topic })
}

// judge compares what the producer has sent with the logs, and returns an example of each kind of fault that is new. Leaders that have
// moved since the last call excuse what the producer's settings do not promise.
func (p *producer) judge(logs map[partition][]stored, leadersMoved bool) map[string]string {
	offsets := map[partition]map[string][]int64{} // of each value
	for where, log := range logs {
		offsets[where] = map[string][]int64{}
		for _, r := range log {
			offsets[where][r.value] = append(offsets[where][r.value], r.offset)
		}
	}

	p.mu.Lock()
	defer p.mu.Unlock()
	faults := map[string]string{}
	latest := map[partition]int64{}
	for _, s := range p.sent {
		if s.faulty {
			continue
		}
		at := offsets[s.partition][s.value]
		excusable := leadersMoved && !s.judged
		fault := ""
		excused := false
		switch {
		case !s.answered:
			fault = "stalls"
		case !s.acked:
			fault = "fails"
		case len(at) == 0:
			fault = "loses"
			excused = excusable && p.guarantee == leaderOnly
		case len(at) > 1:
			fault = "doubles"
			excused = excusable && p.guarantee != idempotent
		case at[0] < latest[s.partition]:
			fault = "reorders"
			excused = p.guarantee != idempotent || p.unordered
		default:
			latest[s.partition] = at[0]
		}

		s.judged = true
		s.faulty = fault != ""
		if s.faulty && !excused && faults[fault] == "" {
			faults[fault] = fmt.Sprintf("%s is at the offsets %v of %v %s", s.value, at, s.partition, s.failure)
		}
	}
	return faults
}
