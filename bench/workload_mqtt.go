package bench

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"strconv"
	"sync/atomic"
	"time"

	"millrace/bench/wire"
)

// This file has the workloads MQ1 to MQ4. In MQ1 to MQ3, one publisher sends numbered messages to Settings.Readers subscribers, each a
// worker with a connection of its own. The gate tells the publisher when to stop, and a schedule says when each message of a fixed
// rate is due.

// RoleMQTT marks the parts whose figures are per delivery.
const RoleMQTT = "mqtt"

func mqttWorkloads() []Workload {
	flags := []string{"size", "window", "rate", "duration", "warmup", "readers"}
	qos := func(s Settings) string { return fmt.Sprintf("QoS %d", s.QoS) }
	part := func(qos, subscribers, window int, rate float64) Settings {
		return with(small(), func(s *Settings) {
			s.Role = RoleMQTT
			s.Partitions = 1
			s.Connections = 1
			s.Size = 64
			s.Bytes = 0
			s.Duration = 12 * time.Second
			s.QoS = qos
			s.Readers = subscribers
			s.Window = window
			s.Rate = rate
		})
	}

	return []Workload{
		{ID: "MQ1", Summary: "MQTT: 64 B messages to one subscriber, saturated, QoS 0 and 1",
			Protocol: wire.MQTT, name: qos, accepts: flags, run: runMQTT,
			parts: []Settings{part(0, 1, 500, 0), part(1, 1, 500, 0)}},
		{ID: "MQ2", Summary: "MQTT: as MQ1, to 100 subscribers", Protocol: wire.MQTT, name: qos, accepts: flags, run: runMQTT,
			parts: []Settings{part(0, 100, 50, 0), part(1, 100, 20, 0)}},
		{ID: "MQ3", Summary: "MQTT: 5,000 single QoS 1 messages/s to one subscriber", Protocol: wire.MQTT, accepts: flags, run: runMQTT,
			parts: []Settings{part(1, 1, 500, 5000)}},
		{ID: "MQ4", Summary: "MQTT: 5,000 idle connections with a subscription: bytes each",
			Protocol: wire.MQTT, accepts: []string{"idle"}, run: runMQTTIdle, reads: true,
			parts: []Settings{with(part(1, 1, 1, 0), func(s *Settings) { s.Idle = 5000 })}},
	}
}

// publisher limits the messages in flight to its slowest subscriber to a window, so that no broker has a reason to drop any.
type publisher struct {
	tally
	clock       clock
	gate        *gate
	settings    Settings
	name        string
	conn        *wire.Conn
	schedule    *schedule // Nil to publish as fast as possible.
	subscribers []*subscriber
	progress    chan struct{} // Signals that a subscriber has received messages.
	done        atomic.Bool   // All subscribers have received everything.
}

// subscriber checks that it receives every message exactly once, in order.
type subscriber struct {
	tally
	from *publisher
	conn *wire.Conn
}

// subscribe connects a client and subscribes it to a topic filter. The connection stays open until ctx is done.
func (r *runner) subscribe(ctx context.Context, id, filter string, qos int) (*wire.Conn, error) {
	c, err := wire.DialMQTT(ctx, r.options.Broker, r.prefix+id)
	if err != nil {
		return nil, err
	}
	return c, c.Subscribe(filter, byte(qos))
}

// runMQTT measures one part of MQ1 to MQ3. The broker's CPU time is divided by the deliveries, and not by the published messages.
func runMQTT(ctx context.Context, r *runner, s Settings) ([]*Figures, error) {
	ctx, disconnect := context.WithCancel(ctx)
	defer disconnect()

	m := r.newMeasurement(s)
	p := &publisher{clock: r.clock, gate: m.gate, settings: s, name: r.prefix + strconv.Itoa(r.partNumber), progress: make(chan struct{}, 1)}
	var err error
	p.conn, err = wire.DialMQTT(ctx, r.options.Broker, p.name)
	if err != nil {
		return nil, err
	}

	for i := range s.Readers {
		sub := &subscriber{from: p}
		sub.conn, err = r.subscribe(ctx, fmt.Sprint(r.partNumber, "-", i), p.name, s.QoS)
		if err != nil {
			return nil, err
		}
		p.subscribers = append(p.subscribers, sub)
	}

	if s.Rate > 0 {
		p.schedule = &schedule{start: r.clock.now() + scheduleStartDelay, rate: s.Rate, connections: 1}
		m.readLatencyName = DueToReceived
	}
	m.producers = []worker{p}
	m.readers = workers(p.subscribers)

	f, err := m.run(ctx)
	if err != nil {
		return nil, err
	}
	if f.Broker != nil {
		f.Broker.setRatios(counts{requests: f.Fetched.Records, records: f.Fetched.Records, payloadBytes: f.Fetched.PayloadBytes})
	}
	f.describe(r.part, s)
	return []*Figures{f}, nil
}

// stamp writes the sequence number n into the start of payload.
func stamp(payload []byte, n int64) []byte {
	var number [8]byte
	binary.LittleEndian.PutUint64(number[:], uint64(n))
	copy(payload, number[:])
	return payload
}

// run publishes until the gate closes, waits until every subscriber has everything, and then ends the subscribers by interrupting
// their reads. It reads a PUBACK only once its message has been delivered, so that it rarely waits for one.
func (p *publisher) run(ctx context.Context) error {
	defer context.AfterFunc(ctx, p.conn.Close)()
	pacer, err := newPacer(p.clock)
	if err != nil {
		return err
	}
	defer pacer.release()

	window := int64(p.settings.Window)
	payload := make([]byte, p.settings.Size)
	var out []byte
	var sent, acked int64
	for ctx.Err() == nil && !p.gate.stopped.Load() {
		// Waiting until half the window is free lets one write carry many messages.
		delivered := p.await(ctx, sent-window/2)
		for ; p.settings.QoS > 0 && acked < delivered; acked++ {
			if kind, _, err := p.conn.ReadPacket(); err != nil || kind != wire.MQTTPuback {
				return cmp.Or(err, fmt.Errorf("packet %02x instead of PUBACK", kind))
			}
		}

		count := delivered + window - sent
		if p.schedule != nil {
			count = 1
			if _, err := pacer.until(ctx, p.gate, p.schedule.at(0, sent)); err != nil {
				return err
			}
		}

		out = out[:0]
		for range count {
			// A packet identifier has 16 bits and must not be 0.
			out = wire.AppendPublish(out, p.name, byte(p.settings.QoS), uint16(sent%0xffff+1), stamp(payload, sent))
			sent++
		}
		if err := p.conn.Write(out); err != nil {
			return err
		}
		p.add(counts{requests: count, records: count, payloadBytes: count * int64(len(payload)), sentBytes: int64(len(out))}, p.clock.now())
	}

	p.await(ctx, sent)
	p.done.Store(true)
	for _, s := range p.subscribers {
		s.conn.Interrupt()
	}
	return nil
}

// await waits until every subscriber has received want messages or ctx is done, and returns the slowest one's count.
func (p *publisher) await(ctx context.Context, want int64) int64 {
	for {
		least := p.records.Load()
		for _, s := range p.subscribers {
			least = min(least, s.records.Load())
		}
		if least >= want {
			return least
		}
		select {
		case <-p.progress:
		case <-ctx.Done():
			return least
		}
	}
}

// run receives until the publisher is done. It sends its acknowledgements and updates its tally only when its read buffer is empty, so
// that one write answers many messages.
func (s *subscriber) run(ctx context.Context) error {
	defer context.AfterFunc(ctx, s.conn.Close)()
	p := s.from
	if p.schedule != nil {
		s.latency = newRecorder()
	}
	want := make([]byte, p.settings.Size)
	qos := byte(p.settings.QoS)
	var acks []byte
	var got counts

	for n := int64(0); ; n++ {
		// The body of a PUBLISH is the topic's length in two bytes, the topic, a packet identifier above QoS 0, and the payload.
		kind, body, err := s.conn.ReadPacket()
		switch {
		case p.done.Load():
			return nil
		case err != nil:
			return err
		case kind != wire.MQTTPublish|qos<<1 || len(body) != 2+len(p.name)+2*int(qos)+len(want) || !bytes.HasSuffix(body, stamp(want, n)):
			return fmt.Errorf("got packet %02x %.60q, expected message %d", kind, body, n)
		case qos > 0:
			packetID := body[2+len(p.name):][:2]
			acks = append(acks, wire.MQTTPuback, 2)
			acks = append(acks, packetID...)
		}

		if p.schedule != nil && p.gate.measures(p.schedule.at(0, n)) {
			s.latency.record(p.clock.now()-p.schedule.at(0, n), 1)
		}
		got = got.plus(counts{requests: 1, records: 1, payloadBytes: int64(len(want)), recvBytes: int64(2 + len(body))})
		if !s.conn.Drained() {
			continue
		}

		if len(acks) > 0 {
			if err := s.conn.Write(acks); err != nil {
				return err
			}
		}
		s.add(got, p.clock.now())
		acks = acks[:0]
		got = counts{}
		// One pending signal is enough, since the publisher then reads all counts.
		select {
		case p.progress <- struct{}{}:
		default:
		}
	}
}

// runMQTTIdle runs MQ4: it measures the broker's memory for idle connections that have a subscription each.
func runMQTTIdle(ctx context.Context, r *runner, s Settings) ([]*Figures, error) {
	if err := enoughFiles(s.Idle + spareFiles); err != nil {
		return nil, &UsageError{err}
	}
	began := time.Now()
	extras, err := r.idleCost(ctx, s.Idle, func(ctx context.Context, i int) error {
		_, err := r.subscribe(ctx, strconv.Itoa(i), r.prefix+"/"+strconv.Itoa(i), s.QoS)
		return err
	})
	return []*Figures{{Settings: s, Seconds: time.Since(began).Seconds(), Extras: extras}}, err
}
