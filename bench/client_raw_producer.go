package bench

import (
	"context"
	"errors"
	"fmt"
	"math"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/bench/wire"
)

// A producer is a worker of a raw load: it sends pre-encoded requests without a client library. Its gate says whether another request
// may be sent, its window is the most requests in flight, and its route holds a link, which is a buffered connection, to each leader.
// It runs saturated (the window is kept full), paced (by a schedule) or unacknowledged (acks=0). Times are nanoseconds on the run's
// clock.

// Invariants of a producer:
//
//   - Requests are numbered from 0, and the number is the correlation ID. Those in [head, admitted) have passed the gate and are
//     not answered yet.
//   - A request passes the gate once. If it is sent again after a change of leaders, it keeps its sequence numbers, and its
//     latency still counts from the first attempt.
//   - At a fixed rate, latency counts from when a request was due, not from when it was sent.

const (
	// coalesceBytes is the size up to which requests are buffered, so that responses that arrive together are followed by a
	// single write of the next requests.
	coalesceBytes = 16 << 10
	// produceTimeoutMs is how long a broker may take to replicate.
	produceTimeoutMs = 30_000
)

// producer produces to the partitions of one assignment. After a change of leaders it sends the unanswered requests again.
type producer struct {
	tally
	clock      clock
	gate       *gate
	settings   Settings
	route      *route
	assignment assignment
	cycle      []request // Pre-encoded requests, used round-robin.
	content    *content
	schedule   *schedule // Nil to send as fast as responses arrive.
	index      int       // This connection's index in the schedule.

	head     int64   // The number of the oldest request that is not answered.
	admitted int64   // The requests below this number have passed the gate.
	sentAt   []int64 // Without a schedule, when each request of the window was first sent.
	resent   bool    // It has reconnected without idempotence, so the log may hold a batch twice.

	producerID    int64
	producerEpoch int16
	sequence      []int32        // Indexed by partition, like the next four.
	expected      []int64        // The next expected base offset.
	acked         []int64        // Acknowledged records.
	repeated      []int64        // Records that were sent again, without sequence numbers.
	surplus       []atomic.Int64 // How far the offsets of an exclusive producer are ahead of acked.
	acks          []wire.Ack     // What read has parsed for answered.
}

// request is a batch for each of some partitions. It has one piece, unless their leaders have moved apart.
type request struct {
	partitions []int32
	pieces     []piece
}

// piece is the part of a request that goes to one leader.
type piece struct {
	*wire.Produce
	link *link
}

// newProducer lays out the requests of an assignment.
func newProducer(t *topic, l assignment, c *content, s Settings) *producer {
	p := &producer{
		settings:      s,
		assignment:    l,
		content:       c,
		sentAt:        make([]int64, s.Window),
		producerID:    -1,
		producerEpoch: -1,
		sequence:      make([]int32, t.partitions),
		expected:      make([]int64, t.partitions),
		acked:         make([]int64, t.partitions),
		repeated:      make([]int64, t.partitions),
		surplus:       make([]atomic.Int64, t.partitions),
	}
	p.latency = newRecorder()
	p.route = &route{topic: t, partitions: l.partitions, opened: p.encode}

	n := len(l.partitions)
	per := min(s.PerRequest, len(l.partitions))
	// Request k carries batches k*per to (k+1)*per of an endless cycle over the partitions, so the requests repeat after
	// n/gcd(n, per).
	for k := range n / gcd(n, per) {
		partitions := make([]int32, per)
		for j := range partitions {
			partitions[j] = l.partitions[(k*per+j)%n]
		}
		p.cycle = append(p.cycle, request{partitions: partitions})
	}
	return p
}

func gcd(a, b int) int {
	for b != 0 {
		a, b = b, a%b
	}
	return a
}

// encode encodes the requests for the current leaders. The route calls it whenever it has connected. After a reconnection it also
// prepares to send the unanswered requests again: it rewinds the sequence numbers or, without idempotence, counts the records that may
// be stored twice.
func (p *producer) encode() {
	for k := range p.cycle {
		r := &p.cycle[k]
		links, led := p.route.byLeader(r.partitions)
		r.pieces = make([]piece, len(links))
		for i, l := range links {
			r.pieces[i] = piece{wire.NewProduce(p.route.topic.name, led[i], p.content.batch, int16(p.settings.Acks), produceTimeoutMs), l}
		}
	}

	if p.admitted == 0 { // Nothing has been sent, so nothing is to be repeated.
		return
	}

	p.lastAt.Store(p.clock.now()) // The requests that became due meanwhile have waited until now.
	p.resent = !p.settings.Idempotent
	for partition, records := range p.acked {
		p.sequence[partition] = int32(records & math.MaxInt32)
	}
	for n := p.head; n < p.admitted && p.resent; n++ {
		for _, partition := range p.request(n).partitions {
			p.repeated[partition] += int64(p.settings.Batch)
		}
	}
}

// run produces until the gate closes and everything is answered.
func (p *producer) run(ctx context.Context) error {
	defer func() { p.route.disconnect() }()
	return p.produce(ctx)
}

// produce is run, but keeps the connections, so that it can be called again with another gate. In a cluster, followLeaders reconnects after
// a transient error and runs the function again.
func (p *producer) produce(ctx context.Context) error {
	err := p.route.followLeaders(ctx, &p.tally, func() error {
		switch {
		case p.settings.Acks == 0:
			return p.runUnacknowledged(ctx)
		case p.schedule != nil:
			return p.runPaced(ctx)
		}
		return p.runSaturated()
	})
	// Requests that were due but never sent count as having waited, or a stall at the end would not show in the latencies.
	if err == nil && p.schedule != nil {
		p.recordUnsent(p.gate, p.schedule, p.index, p.admitted, 1, 1)
	}
	return err
}

// runSaturated keeps the window full until the gate closes, and returns when everything is answered. tail is the next request to send;
// after a reconnection it is below admitted, and those requests are repeated without asking the gate.
func (p *producer) runSaturated() error {
	window := int64(len(p.sentAt))
	for tail := p.head; ; {
		for ; tail-p.head < window; tail++ {
			if tail == p.admitted {
				if !p.admitNext() {
					break
				}
				p.sentAt[tail%window] = p.clock.now()
			}
			if err := p.coalesce(tail); err != nil {
				return err
			}
		}
		if p.head == tail {
			return nil
		}

		// Buffered requests may wait only while the next response is known to be readable without blocking.
		if pieces := p.request(p.head).pieces; len(pieces) > 1 || !pieces[0].link.conn.Ready() {
			if err := p.flush(); err != nil {
				return err
			}
		}
		received, err := p.read()
		if err != nil {
			return err
		}
		if err := p.answered(p.sentAt[p.head%window], received); err != nil {
			return err
		}
	}
}

// inFlight tracks the unanswered requests of an open loop. The receiver blocks only on the socket and never on the sender,
// because every wake-up costs the load generator CPU time.
type inFlight struct {
	queue    chan int64 // When each was due. Its capacity is the window.
	answered atomic.Int64
	total    atomic.Int64 // Requests sent, or -1 until the sender has finished.
}

// runPaced sends on the schedule, and measures latency from each request's scheduled time.
func (p *producer) runPaced(parent context.Context) error {
	f := &inFlight{queue: make(chan int64, p.settings.Window)}
	first := p.head
	f.total.Store(-1)
	f.answered.Store(first)

	ctx, cancel := context.WithCancelCause(parent)
	defer cancel(nil)
	abandon := func(err error) { // The sender may be blocked on the full queue, and either side on a socket.
		cancel(err)
		p.route.disconnect()
	}

	received := make(chan struct{})
	go func() {
		defer close(received)
		if err := p.receive(f); err != nil {
			abandon(err)
		}
	}()

	n, err := p.send(ctx, f, first)
	f.total.Store(n)
	if err != nil {
		abandon(err)
	} else if f.answered.Load() == n {
		// The receiver may be waiting for a response that is never going to come.
		for _, l := range p.route.links {
			l.conn.Interrupt()
		}
	}
	<-received
	return context.Cause(ctx)
}

// send is the sending half of runPaced. It sends each request when it is due and the window has room, beginning with request n, and
// returns the number after its last one. A request below admitted is a repetition after a reconnection, and goes out at once.
func (p *producer) send(ctx context.Context, f *inFlight, n int64) (int64, error) {
	pace, err := newPacer(p.clock)
	if err != nil {
		return n, err
	}
	defer pace.release()

	for ; ; n++ {
		due := p.schedule.at(p.index, n)
		if n == p.admitted {
			if goOn, err := pace.until(ctx, p.gate, due); !goOn || !p.admitNext() {
				return n, err
			}
			if p.gate.measures(due) {
				// The send delay is reported by itself, to show how much of the latency arose before the request was sent.
				p.sendDelay.record(p.clock.now()-due, 1)
			}
		}

		select {
		case f.queue <- due:
		case <-ctx.Done():
			return n, nil
		}
		for _, piece := range p.request(n).pieces {
			if err := piece.link.conn.Write(p.prepared(piece, n)); err != nil {
				return n + 1, err
			}
		}
	}
}

// receive handles responses until the sender has finished and all its requests are answered.
func (p *producer) receive(f *inFlight) error {
	for f.total.Load() != p.head {
		received, err := p.read()
		if err != nil {
			if f.total.Load() == p.head {
				return nil // Everything was answered before the sender finished.
			}
			return err
		}

		select {
		case due := <-f.queue:
			if err := p.answered(due, received); err != nil {
				return err
			}
		default:
			return errors.New("received a response without a request")
		}
		f.answered.Store(p.head)
	}
	return nil
}

// runUnacknowledged produces with acks=0: a request counts once the kernel has accepted it.
func (p *producer) runUnacknowledged(ctx context.Context) error {
	for ctx.Err() == nil && (p.head < p.admitted || p.admitNext()) {
		if err := p.coalesce(p.head); err != nil {
			return err
		}
		for _, partition := range p.request(p.head).partitions {
			p.acked[partition] += int64(p.settings.Batch)
		}
		p.count(0)
	}
	return p.flush()
}

func (p *producer) request(n int64) *request { return &p.cycle[n%int64(len(p.cycle))] }

// admitNext asks the gate for one more request, and counts it as admitted if the gate allows it.
func (p *producer) admitNext() bool {
	if !p.gate.take(int64(p.content.plain * len(p.request(p.admitted).partitions))) {
		return false
	}
	p.admitted++
	return true
}

// prepared returns the frame of a piece of the n-th request, with its correlation ID and sequence numbers written into it. It
// advances the sequence numbers, so it is called once for each time that the piece is sent.
func (p *producer) prepared(r piece, n int64) []byte {
	wire.SetCorrelation(r.Frame, int32(n))
	if p.settings.Idempotent {
		for i, partition := range r.Partitions {
			wire.Stamp(r.Batch(i), p.producerID, p.producerEpoch, p.sequence[partition])
			p.sequence[partition] = wire.NextSequence(p.sequence[partition], p.settings.Batch)
		}
	}
	return r.Frame
}

// coalesce sends the n-th request, or buffers it until flush if it is small.
func (p *producer) coalesce(n int64) error {
	for _, piece := range p.request(n).pieces {
		if err := piece.link.coalesce(p.prepared(piece, n)); err != nil {
			return err
		}
	}
	return nil
}

func (p *producer) flush() error {
	for _, l := range p.route.links {
		if err := l.flush(); err != nil {
			return err
		}
	}
	return nil
}

// coalesce buffers a small frame. A large one is written at once, after the buffered ones, since it is not worth a copy.
func (l *link) coalesce(frame []byte) error {
	if len(frame) <= coalesceBytes {
		l.out = append(l.out, frame...)
		if len(l.out) < 4*coalesceBytes {
			return nil
		}
		return l.flush()
	}

	if err := l.flush(); err != nil {
		return err
	}
	return l.conn.Write(frame)
}

func (l *link) flush() error {
	if len(l.out) == 0 {
		return nil
	}
	err := l.conn.Write(l.out)
	l.out = l.out[:0]
	return err
}

// read parses the responses to the oldest request in flight into p.acks, and returns their size. It fails if a batch was refused.
func (p *producer) read() (bytes int, err error) {
	p.acks = p.acks[:0]
	for _, piece := range p.request(p.head).pieces {
		frame, err := piece.link.conn.Read()
		if err != nil {
			return 0, err
		}
		got, err := wire.Correlation(frame)
		if err != nil {
			return 0, err
		}
		if got != int32(p.head) {
			return 0, fmt.Errorf("got correlation id %d, expected %d", got, int32(p.head))
		}

		p.acks, err = wire.ParseProduce(p.acks, frame)
		if err != nil {
			return 0, fmt.Errorf("parse a produce response: %w", err)
		}
		p.throttledMs.Add(wire.ProduceThrottleMs(frame))
		bytes += len(frame) + 4 // The frame comes without its size prefix.
	}

	for _, a := range p.acks {
		if err := kerr.ErrorForCode(a.Code); err != nil {
			return 0, fmt.Errorf("produce to partition %d: %w", a.Partition, err)
		}
	}
	return bytes, nil
}

// answered checks and counts what read has parsed. The request was sent or due at the given time.
func (p *producer) answered(at int64, receivedBytes int) error {
	now := p.clock.now()
	if asked := len(p.request(p.head).partitions); len(p.acks) != asked {
		return fmt.Errorf("a produce request for %d partitions was answered for %d", asked, len(p.acks))
	}
	for _, a := range p.acks {
		if err := p.acknowledged(a); err != nil {
			return err
		}
	}

	if p.gate.measures(at) { // Requests of the warm-up are left out.
		p.latency.record(now-at, 1)
	}
	p.count(receivedBytes)
	return nil
}

// acknowledged checks a batch's base offset, and counts its records as acknowledged. An offset may be higher than expected if other
// producers share the partition, or if a repeated batch was stored twice.
func (p *producer) acknowledged(a wire.Ack) error {
	if a.Partition < 0 || int(a.Partition) >= len(p.expected) {
		return fmt.Errorf("the response names partition %d, which the topic does not have", a.Partition)
	}

	want := p.expected[a.Partition]
	mayLose := p.resent && p.settings.Acks != -1 // A new leader may lack what only the old one has acknowledged.
	tooLow := a.BaseOffset < want && !mayLose
	tooHigh := a.BaseOffset > want && p.assignment.exclusive && !p.resent
	if tooLow || tooHigh {
		return fmt.Errorf("partition %d: a batch got base offset %d, expected %d", a.Partition, a.BaseOffset, want)
	}

	// Readers that tell from an offset when its batch was due must allow for records that were stored twice or lost.
	if p.resent {
		p.surplus[a.Partition].Store(a.BaseOffset - p.acked[a.Partition])
	}
	p.expected[a.Partition] = a.BaseOffset + int64(p.settings.Batch)
	p.acked[a.Partition] += int64(p.settings.Batch)
	return nil
}

// count adds the oldest request in flight to the tally, and advances head past it.
func (p *producer) count(receivedBytes int) {
	r := p.request(p.head)
	batches := int64(len(r.partitions))
	c := counts{requests: 1, batches: batches, records: batches * int64(p.settings.Batch), payloadBytes: batches * int64(p.content.plain),
		recvBytes: int64(receivedBytes)}
	for _, piece := range r.pieces {
		c.sentBytes += int64(len(piece.Frame))
	}
	p.add(c, p.clock.now())
	p.head++
}
