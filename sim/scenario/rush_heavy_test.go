//go:build sim

package scenario

import (
	cryptorand "crypto/rand"
	"encoding/binary"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/meta/config"
	"millrace/sim/kernel"
	bt "millrace/test/brokertest"
	"millrace/test/lab"
)

const (
	// floodRateMax keeps all floods of a rush within 60 MiB.
	floodRateMax = 3 << 20
	// movedBytes outlast a rush under any throttle that it draws, so the leader stays.
	movedBytes = 4 << 20
	// usedMin is the part of what limits them that heavy clients must use.
	usedMin = 0.6
)

// crowdedTopic has a flood, a throttled move of its first partition, or both. That partition also has bystanders.
type crowdedTopic struct {
	bt.Topic
	partitions, replicas int
	flood                floodLoad
	moveRate             int // 0 without a move
}

type floodLoad struct {
	producers, inFlight, batchBytes int
	acks                            int16
	offered                         int // bytes per second, of all producers
	taken                           int // bytes, during the rush
}

// replayLoad is consumers that each read a partition of history again and again.
type replayLoad struct {
	consumers, batchBytes     int
	fetchBytes, responseBytes int // the limits of a partition and of a response
	taken                     int // bytes of records, during the rush
}

func (r *rush) drawCrowded() {
	topics := bt.Pick(1, 1, 2)
	for i := range topics {
		t := &crowdedTopic{partitions: bt.Pick(1, 1, 2), replicas: r.drawReplicas()}
		if i == 0 && t.replicas < len(r.Nodes) && rand.IntN(2) == 0 {
			t.moveRate = bt.Pick(20_000, 100_000)
		}
		if t.moveRate == 0 || rand.IntN(2) == 0 {
			t.flood = floodLoad{producers: bt.Pick(1, 1, 3), inFlight: bt.Pick(1, 5, math.MaxInt), batchBytes: bt.Pick(16_000, 100_000, 900_000),
				acks: bt.Pick[int16](0, 1, 1, -1), offered: min(bt.Pick(2, 4)*r.limits.otherLinks, floodRateMax, r.limits.frontLink) / topics}
		}
		bt.Note("rush: a crowded topic: %+v", *t)
		r.crowded = append(r.crowded, t)
	}
}

func (r *rush) drawReplays() {
	r.replay = replayLoad{consumers: 2, batchBytes: bt.Pick(16_000, 1_000_000), fetchBytes: bt.Pick(50_000, unitBytes, unitBytes, 10<<20)}
	r.replay.responseBytes = bt.Pick(r.replay.fetchBytes, 50<<20)
	if r.limits.realThresholds {
		r.replay.consumers = bt.Pick(2, 6)
		if len(r.crowded) == 0 { // With more, a follower's share of the link would not carry a unit within replica.lag.time.max.ms.
			r.replay.consumers = bt.Pick(6, 12, 24)
		}
		r.replay.batchBytes = bt.Pick(16_000, 1_000_000, 7_000_000, 7_000_000)
	}
}

// noise returns a batch that no codec shrinks.
func noise(batchBytes int) []byte {
	const valueBytes = 8000
	records := make([]bt.Record, batchBytes/valueBytes)
	for i := range records {
		records[i] = bt.Record{Value: make([]byte, valueBytes), Timestamp: bt.Now()}
		_, _ = cryptorand.Read(records[i].Value) // It never fails.
	}
	return bt.NewBatch(records...).Encode()
}

// prepareCrowded makes the crowded topics, and returns their clients.
func (r *rush) prepareCrowded() (clients []func()) {
	for _, t := range r.crowded {
		configs := drawTopicConfigs()
		if codec := configs["compression.type"]; codec == "gzip" || codec == "zstd" { // They cost only CPU, which a rush cannot see.
			configs["compression.type"] = "lz4"
		}
		if t.moveRate > 0 {
			configs["leader.replication.throttled.replicas"] = "*"
		}
		t.Topic = r.newTopic(t.partitions, t.replicas, configs)

		conn := r.dial()
		if t.moveRate > 0 {
			for range movedBytes / (unitBytes / 8) {
				r.succeeds("the first producer of a moved topic", conn.Produce(t.Topic, 0, noise(unitBytes/8)).ErrorCode)
			}
			code, _ := conn.SetBrokerConfigs(true, map[string]string{"leader.replication.throttled.rate": fmt.Sprint(t.moveRate)})
			r.succeeds("a throttle", code)
			clients = append(clients, func() { r.move(t) })
		}
		for range t.flood.producers {
			clients = append(clients, func() { r.flood(t) })
		}
		clients = append(clients, r.besideCrowd(t, conn.LogEnd(t.Topic, 0))...)
	}
	return clients
}

// move replaces the last replica by one on another node.
func (r *rush) move(t *crowdedTopic) {
	stay := slices.Concat([]*bt.Node{r.front}, r.others)[:t.replicas-1]
	r.moveTo(t.Topic, append(stay, r.others[t.replicas-1])...)
}

// flood sends a batch whenever one is due and its window has room.
func (r *rush) flood(t *crowdedTopic) {
	f, conn := &t.flood, r.dial()
	batch := noise(f.batchBytes)
	var requests []*kmsg.ProduceRequest
	for p := range int32(t.partitions) {
		requests = append(requests, bt.ProduceRequest(12, f.acks, t.Topic, bt.Part{Partition: p, Records: batch}))
		requests[p].TimeoutMillis = int32(unbounded.Milliseconds())
	}

	const queueMax = 2 * floodRateMax * int(rushTime/time.Second) / 16_000
	sent, window := make(chan int32, queueMax), make(chan struct{}, min(f.inFlight, queueMax))
	r.running.Go(func() {
		defer close(sent)
		for i := 0; r.lasts(); i++ {
			if f.acks != 0 {
				window <- struct{}{}
			}
			sent <- conn.Send(requests[i%len(requests)], 12)
			time.Sleep(r.began + timeFor((i+1)*f.producers*len(batch), f.offered) - kernel.Now())
		}
	})

	for correlation := range sent {
		if f.acks != 0 {
			r.succeeds("a flood", lab.ProducedPart(conn.Receive(requests[0], correlation)).ErrorCode)
			<-window
		}
		f.taken += len(batch)
	}
}

const historyRecordBytes = 1000

// newHistory makes a topic whose records are at rest. Each of its partitions has a batch, or as many as fill two units.
func (r *rush) newHistory(partitions, batchBytes int) (topic bt.Topic, end int64) {
	configs := pairs([]string{compressAfter + "=0", "segment.ms=100", "compression.type=producer"})
	if batchBytes <= unitBytes && rand.IntN(3) == 0 { // A larger batch would become one large chunk, which takes a long turn.
		configs["compression.type"] = "uncompressed"
	}
	topic = r.newTopic(partitions, 1, configs)

	values := make([]string, batchBytes/historyRecordBytes)
	for i := range values {
		values[i] = fmt.Sprintf("%-*d", historyRecordBytes, rand.Int64())
	}
	batch, conn := bt.BatchOf(values...).Compressed(bt.Pick(bt.Snappy, bt.LZ4)).Encode(), r.dial()
	batches := max(2*unitBytes/batchBytes, 1)
	for p := range int32(partitions) {
		for range batches {
			r.succeeds("the producer of history", conn.Produce(topic, p, batch).ErrorCode)
		}
	}
	return topic, int64(batches * len(values))
}

// prepareReplays makes the histories, and returns the heavy consumers and an ordinary one.
func (r *rush) prepareReplays() (clients []func()) {
	l, load := &r.limits, &r.replay
	if load.consumers > 0 {
		topic, end := r.newHistory(load.consumers, load.batchBytes)
		largest := max(load.batchBytes, min(load.fetchBytes, 2*unitBytes), unitBytes)
		w := r.newWaiter("a heavy replay", l.fetched()*time.Duration(largest)/unitBytes)
		for p := range int32(load.consumers) {
			// Together they could process twice what the link carries.
			clients = append(clients, func() { r.readAgain(w, topic, p, end, load, 2*l.frontLink/load.consumers) })
		}
	}

	ordinary := &replayLoad{consumers: 1, batchBytes: 100_000, fetchBytes: unitBytes, responseBytes: 50 << 20}
	topic, end := r.newHistory(1, ordinary.batchBytes)
	w := r.newWaiter("an ordinary replay", l.fetched())
	time.Sleep(12 * time.Second) // The compressor of an idle node looks for work every 10 s.
	return append(clients, func() { r.readAgain(w, topic, 0, end, ordinary, unitBytes/2) })
}

// readAgain replays a partition for as long as the rush lasts, and processes its records at some speed.
func (r *rush) readAgain(w *waiter, topic bt.Topic, partition int32, end int64, load *replayLoad, bytesPerSecond int) {
	conn := r.dial()
	for offset := int64(0); r.lasts(); {
		asked := kernel.Now()
		next := offset
		for next == offset {
			req := bt.FetchRequest(12, 500, topic, bt.FetchFrom{Partition: partition, Offset: offset, BytesMax: int32(load.fetchBytes)})
			req.MaxBytes = int32(load.responseBytes)
			part := conn.FetchParts(req)[0]
			if !r.succeeds(w.what, part.ErrorCode) {
				return
			}
			next = max(offset, endOfBatches(part.RecordBatches))
		}
		w.served(asked)

		read := int(next-offset) * historyRecordBytes
		load.taken += read
		offset = next % end
		time.Sleep(min(asked+timeFor(read, bytesPerSecond), r.began+rushTime) - kernel.Now())
	}
}

// endOfBatches returns the offset that follows the last whole batch, without the cost of decoding them.
func endOfBatches(raw []byte) (end int64) {
	const lengthAt, lengthEnd, lastDeltaAt = 8, 12, 23
	for len(raw) >= lengthEnd {
		size := lengthEnd + int(binary.BigEndian.Uint32(raw[lengthAt:]))
		if size > len(raw) {
			break
		}
		end = int64(binary.BigEndian.Uint64(raw)) + int64(binary.BigEndian.Uint32(raw[lastDeltaAt:])) + 1
		raw = raw[size:]
	}
	return end
}

// judgeHeavyWork expects heavy clients to have got most of what they could take, or to have kept something on their way busy.
func (r *rush) judgeHeavyWork() {
	l, front := &r.limits, r.front.Host()
	judge := func(what string, taken, wanted int, busy float64) {
		got := float64(taken) / (float64(wanted) * rushTime.Seconds())
		bt.Note("rush: %s got %.2f of what it could take, and what limits it was busy for %.2f", what, got, busy)
		if got < usedMin && busy < usedMin {
			r.find("%s got %.0f %% of what it could take, and what limits it was busy for %.0f %% of the time", what, 100*got, 100*busy)
		}
	}
	// A client with a small window leaves the link idle for its round trips.
	windowed := func(bytes int, roundTrip time.Duration) int { return int(float64(bytes) / roundTrip.Seconds()) }

	// A cache for a chunk or two limits replays more than the link does. Their waits have bounds all the same.
	cacheBytes, err := strconv.Atoi(r.front.Settings[config.BudgetChunks])
	tinyCache := err == nil && cacheBytes <= 2*unitBytes
	if load := r.replay; load.consumers > 0 && !tinyCache {
		wanted := min(2*l.frontLink, windowed(load.consumers*load.fetchBytes, l.asked()))
		judge("the replay", load.taken, wanted, l.busiest([]*kernel.FairLink{&front.Out}))
	}

	for _, t := range r.crowded {
		links, disks := []*kernel.FairLink{&front.In}, []*bt.Node{r.front}
		if f := t.flood; f.producers > 0 {
			roundTrip := l.appended()
			if f.acks == -1 {
				roundTrip = l.committed(t.replicas)
				for _, follower := range r.others[:t.replicas-1] {
					links = append(links, &front.Out, &follower.Host().In)
					disks = append(disks, follower)
				}
			}
			wanted := min(f.offered, windowed(f.producers*min(f.inFlight, 1<<20)*f.batchBytes, roundTrip))
			judge(fmt.Sprint("a flood with acks=", f.acks), f.taken, wanted, l.busiest(links, disks...))
		}

		if t.moveRate > 0 {
			to, copied := r.others[t.replicas-1], 0
			for _, path := range segmentsOfTopic(to, t.ID) {
				size, _ := to.Disk().Size(path)
				copied += int(size)
			}
			judge("a move", copied, t.moveRate, l.busiest([]*kernel.FairLink{&front.Out, &to.Host().In}, to))
		}
	}
}
