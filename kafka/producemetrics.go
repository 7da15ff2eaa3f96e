package kafka

import (
	"sync/atomic"
	"time"

	"millrace/engine/model"
	"millrace/node"
)

// ProduceTime divides the time of the answered Produce requests, in seconds. A request counts by its append that finished last.
// All parts but Throttle add up to the requests' latency.
type ProduceTime struct {
	Queue     float64 // Waiting for earlier requests, for a worker, and for the loop to respond.
	Write     float64 // Validating, encoding and writing.
	Fsync     float64
	Followers float64
	Throttle  float64 // The time for which the requests have muted their connections.
}

// ProduceTime returns the totals since the start.
func (s *Server) ProduceTime() (sum ProduceTime) {
	seconds := func(micros *atomic.Int64) float64 { return float64(micros.Load()) / 1e6 }
	for _, l := range s.loops {
		sum.Queue += seconds(&l.produceTime.queue)
		sum.Write += seconds(&l.produceTime.write)
		sum.Fsync += seconds(&l.produceTime.fsync)
		sum.Followers += seconds(&l.produceTime.followers)
		sum.Throttle += seconds(&l.produceTime.throttle)
	}
	return sum
}

// produceTime is one loop's part of ProduceTime, in microseconds.
type produceTime struct{ queue, write, fsync, followers, throttle atomic.Int64 }

// add counts a request that was answered after the given time. It reads no clock.
func (m *produceTime) add(p *produceRequest, took time.Duration) {
	t := &p.timing
	var write time.Duration
	if t.Written.IsZero() { // It was refused, or has given up waiting for the disk.
		write = took - p.e.started.Sub(p.e.Received)
	} else {
		write = t.Written.Sub(p.e.started)
	}
	write = max(write-p.workerWait, 0)

	m.write.Add(write.Microseconds())
	m.queue.Add(max(took-write-t.Sync-t.Replication, 0).Microseconds())
	if t.Sync > 0 {
		m.fsync.Add(t.Sync.Microseconds())
	}
	if t.Replication > 0 {
		m.followers.Add(t.Replication.Microseconds())
	}
}

// acceptedBatches sums the batches of one request and topic, so that the shared counters of their node.Flow are written once.
// produced is their size on the wire and stored their size in the log. decoded and decodedStored are those two sizes for the batches
// that arrived compressed and are stored decompressed.
type acceptedBatches struct {
	records, stored, decodedStored int64
	batches, produced, decoded     int32 // The size of a frame bounds these.
}

func (b *acceptedBatches) add(stored *model.AppendHeader, wireBytes int) {
	b.batches++
	b.records += int64(stored.RecordCount)
	b.produced += int32(wireBytes)
	b.stored += int64(stored.Length)
	if stored.Codec != model.CodecNone && !stored.Packed() {
		b.decoded += int32(wireBytes)
		b.decodedStored += int64(stored.Length)
	}
}

func (b *acceptedBatches) count(flow *node.Flow) {
	flow.Batches.Add(int64(b.batches))
	flow.Records.Add(b.records)
	flow.Produced.Add(int64(b.produced))
	flow.Stored.Add(b.stored)
	if b.decoded > 0 {
		flow.Decoded.Add(int64(b.decoded))
		flow.DecodedStored.Add(b.decodedStored)
	}
}
