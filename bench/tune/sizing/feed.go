package sizing

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"millrace/bench/sample"
	"millrace/bench/wire"
	"millrace/internal/sleep"
)

// The clients in this file share the CPUs with the nodes, so they neither compress nor decompress.

const (
	// producersMax is the number of connections to each leader. Each request has one batch, which costs the broker most.
	producersMax     = 4
	requestsInFlight = 5
)

// feed is one run of producers, and of consumers that keep up.
type feed struct {
	*cluster
	history *sample.History
	rate    float64 // records a second
	lasts   time.Duration
	groups  int
	// batchesMax, if not 0, ends the run once each partition has got so many.
	batchesMax int

	// These are the results.
	records, batchBytes          float64
	seconds                      float64 // until the last acknowledgement
	producerBytes, consumerBytes atomic.Int64
}

// run returns once all records are acknowledged, and all groups have them.
func (f *feed) run(ctx context.Context) error {
	h := f.history
	recordsBefore, bytesBefore := h.Total(), h.SentBytes.Load()
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	connect := func(partition int32, work func(*wire.Conn) error) {
		conn, err := wire.Dial(ctx, f.leaderOf(partition).Address)
		if err == nil {
			err = work(conn)
		}
		if err != nil {
			fail(err)
		}
	}

	var producing, consuming sync.WaitGroup
	var produced atomic.Bool // From then on the log ends stay as they are.
	behind := func(p wire.Position) bool { return p.Offset < h.Ends[p.Partition] }
	done := func(at []wire.Position) bool { return produced.Load() && !slices.ContainsFunc(at, behind) }
	for i := range f.groups * len(f.All) {
		from := f.ledWith(int32(i%len(f.All)), h)
		consuming.Go(func() {
			connect(from[0].Partition, func(conn *wire.Conn) error {
				_, err := conn.Follow(h.Topic, from, done)
				f.consumerBytes.Add(conn.Received)
				return err
			})
		})
	}

	began := time.Now()
	producers := min(producersMax*len(f.All), len(h.Ends))
	for i := range producers {
		producing.Go(func() {
			connect(int32(i), func(conn *wire.Conn) error { return f.produce(ctx, conn, i, producers, began) })
		})
	}
	producing.Wait()
	f.seconds = time.Since(began).Seconds()
	produced.Store(true)
	consuming.Wait()

	f.records = float64(h.Total() - recordsBefore)
	f.batchBytes = float64(h.SentBytes.Load() - bytesBefore)
	return context.Cause(ctx)
}

// produce is one of the producers, among which the partitions are dealt. The batches of all partitions are due in turn.
func (f *feed) produce(ctx context.Context, conn *wire.Conn, index, producers int, began time.Time) (err error) {
	h := f.history
	secondsPerBatch := float64(len(h.Records)) / float64(h.Batches()) / f.rate
	var request []byte
	underWay := 0
	for round, partition := 0, index; err == nil && (f.batchesMax == 0 || round < f.batchesMax); {
		due := seconds(float64(round*len(h.Ends)+partition) * secondsPerBatch)
		if round+partition > 0 && max(due, time.Since(began)) >= f.lasts { // The very first batch goes in any case.
			break
		}
		if early := due - time.Since(began); early > 0 {
			sleep.For(ctx, early) // If ctx ends, the write fails.
		}

		request = h.AppendNext(request[:0], int32(partition))
		err = conn.Write(request)
		if underWay++; err == nil && underWay == requestsInFlight {
			err = conn.AwaitAcks()
			underWay--
		}
		if partition += producers; partition >= len(h.Ends) {
			partition = index
			round++
		}
	}

	for ; err == nil && underWay > 0; underWay-- {
		err = conn.AwaitAcks()
	}
	f.producerBytes.Add(conn.Sent)
	return err
}
