package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/bench"
	"millrace/bench/internal/figures"
	"millrace/bench/sample"
	"millrace/bench/volume"
	"millrace/bench/wire"
)

// The rows in this file run on one node without a rack, on a modelled volume. Its producers have acks=1, since millrace would otherwise
// fsync for the only replica, which neither Kafka nor a node of a cluster does.

const (
	limitedClient = "limited"
	// saturatedFraction is how much of a volume's speed must be used for the volume to count as the limit.
	saturatedFraction = 0.85
	// dirtySeconds is how far the page cache may run ahead of a saturated volume. With less, Kafka would often rewrite its indexes.
	dirtySeconds = 2
)

// store writes the archive of a stream, unless the site has it, and compares all its records once they are at rest.
func (l *life) store(ctx context.Context, at *site, s *sample.Stream) error {
	if at.archives[s] != nil {
		return nil
	}
	at.restartedFor = ""
	if err := l.checkRoomFor(at.cluster, 1); err != nil {
		return err
	}
	topic, err := at.createTopic(ctx, []int32{1})
	if err != nil {
		return err
	}
	a := &archive{}
	if a.History, err = at.openHistory(ctx, s, topic, 1); err != nil {
		return err
	}
	a.Acks = 1
	conn, err := wire.Dial(ctx, at.node(1).Address)
	if err != nil {
		return err
	}
	defer conn.Close()

	device := &deviceMeter{cluster: at.cluster}
	device.lap()
	records := s.RecordsFor(l.topicBytes())
	var written int64
	synced := time.Now()
	err = a.Write(conn, func() (int32, bool) {
		// At the default age every young record reaches the device. At a short one, its file could be gone before that. Kafka keeps
		// its files, and would only write more for each sync.
		if !isKafka(at.system) && time.Since(synced) > l.age/2 {
			written += device.lap()
			synced = time.Now()
		}
		return 0, a.Ends[0] < records
	})
	if err != nil {
		return err
	}
	written += device.lap()

	a.youngBytes = conn.Sent
	if err := l.awaitRest(ctx, at, a); err != nil {
		return err
	}
	if _, err := at.readBack(ctx, a.History); err != nil {
		return err
	}
	written += device.lap()
	files, err := at.filesOf(ctx, a.History)
	if err = errors.Join(err, device.err); err != nil {
		return err
	}

	a.cost.add(figures.ToDevice, float64(written)/float64(records))
	a.cost.add(figures.AtRest, float64(diskBytes(files...))/float64(records))
	at.archives[s] = a
	return nil
}

func (l *life) stored(ctx context.Context, at *site, s *sample.Stream, m *measurement) error {
	if err := l.store(ctx, at, s); err != nil {
		return err
	}
	m.Figures = at.archives[s].cost.Figures
	m.Notes = at.archives[s].cost.Notes
	return nil
}

func (l *life) replayUnderQuota(ctx context.Context, at *site, s *sample.Stream, m *measurement) error {
	r, err := ask[*kmsg.AlterClientQuotasResponse](ctx, at.node(1).Address, &kmsg.AlterClientQuotasRequest{
		Entries: []kmsg.AlterClientQuotasRequestEntry{{
			Entity: []kmsg.AlterClientQuotasRequestEntryEntity{{Type: "client-id", Name: new(limitedClient)}},
			Ops:    []kmsg.AlterClientQuotasRequestEntryOp{{Key: "consumer_byte_rate", Value: float64(l.linkMbit) * 1e6 / 8}},
		}}})
	if err != nil || len(r.Entries) == 0 {
		return errors.Join(err, errIncomplete)
	}
	if err := kerr.ErrorForCode(r.Entries[0].ErrorCode); err != nil {
		return fmt.Errorf("set a quota: %w", err)
	}

	h, err := at.recall(ctx, s, m)
	if err != nil {
		return err
	}
	bytes, err := at.replayBytes(ctx, h, kgo.ClientID(limitedClient))
	m.add("a replay under a quota, bytes a record", bytes)
	return err
}

// timeReplay has a franz-go consumer at its defaults read a topic, and compare each record.
func (at *site) timeReplay(ctx context.Context, h *sample.History, m *measurement, way figures.Replay) error {
	before := bench.ReadJVMTime(at.pids()...)
	began := time.Now()
	bytes, err := at.replayBytes(ctx, h)
	if err != nil {
		return err
	}
	elapsed := time.Since(began)
	used := bench.ReadJVMTime(at.pids()...).Minus(before)

	records := float64(h.Total())
	m.add(way.Rate(), records/elapsed.Seconds())
	m.add(way.Bytes(), bytes)
	m.add(way.CPU(), (used.All-used.Compilers).Seconds()*1e6/records)
	return nil
}

func (l *life) replayFast(ctx context.Context, at *site, s *sample.Stream, m *measurement) error {
	h, err := at.recall(ctx, s, m)
	if err != nil {
		return err
	}
	return at.timeReplay(ctx, h, m, figures.OverLoopback)
}

func (l *life) replayOverLink(ctx context.Context, at *site, s *sample.Stream, m *measurement) error {
	h, err := at.recall(ctx, s, m)
	if err != nil {
		return err
	}
	lift, err := shapeLoopback(ctx, l.linkMbit)
	if err != nil {
		return err
	}
	err = at.timeReplay(ctx, h, m, figures.OverLink(l.linkMbit))
	return errors.Join(err, lift())
}

func (l *life) replayFromVolume(ctx context.Context, at *site, s *sample.Stream, m *measurement) (err error) {
	h, err := at.recall(ctx, s, m)
	if err != nil {
		return err
	}
	files, err := at.filesOf(ctx, h)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, at.unlimit()) }()
	if err := at.chill(); err != nil {
		return err
	}

	before, _ := at.volumes[0].ReadBytes() // The second reading fails too.
	if err := at.timeReplay(ctx, h, m, figures.FromSlowVolume); err != nil {
		return err
	}
	after, err := at.volumes[0].ReadBytes()
	if size := diskBytes(files...); after-before < size/2 {
		m.note(fmt.Sprintf("only %d of %d MB were read from the device", (after-before)/1e6, size/1e6))
	}
	return err
}

// volumeRate floods a slow volume. The time ends when the volume has all records, so the page cache adds nothing to the rate.
func (l *life) volumeRate(ctx context.Context, at *site, s *sample.Stream, m *measurement) (err error) {
	f, err := l.newFeed(ctx, at, s, nil)
	if err != nil {
		return err
	}
	if _, err := f.run(ctx, pace{producers: 1}); err != nil { // The first batch of each partition costs more, and does not count.
		return err
	}

	v := at.volumes[0]
	speed := volume.Speed{BytesPerSecond: float64(l.volumeMB) * 1e6, IOPS: volume.Typical().IOPS}
	device := &deviceMeter{cluster: at.cluster}
	device.lap()

	defer func() { err = errors.Join(err, at.unlimit(), v.LimitDirty(0), at.discard(ctx, f.topic)) }()
	if err := errors.Join(v.Limit(speed), v.LimitDirty(int64(dirtySeconds*speed.BytesPerSecond))); err != nil {
		return err
	}
	t, err := f.run(ctx, pace{producers: 1, lasts: l.volumeTime})
	if err != nil {
		return err
	}
	written := device.lap()
	seconds := time.Since(t.began).Seconds()

	if fraction := float64(written) / seconds / speed.BytesPerSecond; fraction < saturatedFraction {
		m.note(fmt.Sprintf("the volume ran at only %.0f %% of its speed", 100*fraction))
	}
	m.add("one volume sustains, records/s", float64(t.records)/seconds)
	m.add("to that saturated volume, bytes a record", float64(written)/float64(t.records))
	return device.err
}
