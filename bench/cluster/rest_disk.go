package main

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/bench"
	"millrace/bench/compare"
)

// The rows in this file store each corpus in a topic for each batching, and replay those of smallBatches.
const (
	diskSubject   = "disk, bytes a record of "
	deviceSubject = "written to the device, bytes a record of "
	coldSubject   = "replay from 60 MB/s"
	cachedSubject = "replay from the page cache"
	rateUnit      = ", records/s"
	cpuUnit       = ", CPU in us a record"

	// Kafka takes single records slowly, and stores each as it came. So a part of them gives the same figure.
	kafkaSinglesDivisor = 8
)

func batchings() []batching { return []batching{singleRecords(), smallBatches(), largeBatches()} }

func (s *study) diskAndReplay(ctx context.Context, k *contest) error {
	replayed := map[*cluster][]*history{}
	k.each(ctx, "storing", rowTimeout, func(c *cluster, ctx context.Context) error {
		all, err := s.store(ctx, c)
		replayed[c] = slices.DeleteFunc(all, func(h *history) bool { return h.batching != smallBatches() })
		return err
	})
	if !s.wants("replay") {
		return nil
	}

	k.warm(ctx, func(c *cluster, ctx context.Context) error {
		return c.untilWarm(func() (bench.JVMTime, error) {
			before := bench.ReadJVMTime(c.pids()...)
			_, err := c.readBack(ctx, replayed[c][0], kgo.FetchMaxPartitionBytes(smallFetchBytes))
			return bench.ReadJVMTime(c.pids()...).Minus(before), err
		})
	})
	phases := []phase{func(c *cluster, ctx context.Context) error { return c.replayCached(ctx, replayed[c]) }}
	if s.volumes {
		phases = append(phases, func(c *cluster, ctx context.Context) error { return c.replayCold(ctx, replayed[c]) })
	}
	k.alternate(ctx, "replay", phases)
	return nil
}

// store writes the topics, has them compressed, reports what they take, and reads them back.
func (s *study) store(ctx context.Context, c *cluster) (all []*history, err error) {
	kinds := []batching{smallBatches()}
	if s.wants("disk") {
		kinds = batchings()
	}
	if err := s.checkRoomFor(c, len(kinds)*len(s.corpora)); err != nil {
		return nil, err
	}
	empty := diskBytes(c.dataDir(1))
	device := &deviceMeter{cluster: c}
	device.lap()

	var written []int64
	for _, b := range kinds {
		bytes := s.topicBytes()
		if isKafka(c.system) && b == singleRecords() {
			bytes /= kafkaSinglesDivisor
		}
		c.say("writing " + b.name)
		for _, corpus := range s.corpora {
			h, err := s.writeCorpus(ctx, c, corpus, b, bytes)
			if err != nil {
				return nil, err
			}
			all = append(all, h)
			written = append(written, device.lap())
		}
	}

	if err := s.compress(ctx, c, "disk and replay", all...); err != nil {
		return nil, err
	}
	settled := diskBytes(c.dataDir(1))
	rewritten := device.lap()
	if device.err != nil {
		return nil, device.err
	}
	if s.wants("disk") {
		if err := c.reportStored(ctx, all, empty, written, rewritten); err != nil {
			return nil, err
		}
	}

	c.say("reading back")
	if err := c.restart(ctx, all); err != nil {
		return nil, err
	}
	for _, h := range all {
		if _, err := c.readBack(ctx, h); err != nil {
			return nil, err
		}
	}
	if s.wants("disk") && !isKafka(c.system) {
		later := diskBytes(c.dataDir(1))
		c.report("data directory, MB: after a restart and reading", float64(later)/1e6)
		if shrunk(settled, later) {
			c.table.note("disk: the directory of " + c.system + " went on shrinking after it was measured, as it may on a busy host")
		}
	}
	return all, nil
}

// writeCorpus makes a topic of one partition.
func (s *study) writeCorpus(ctx context.Context, c *cluster, corpus *corpus, b batching, bytes int64) (*history, error) {
	stream, err := s.stream(corpus, b)
	if err != nil {
		return nil, err
	}
	return c.writeHistory(ctx, stream, stream.recordsFor(bytes))
}

// checkRoomFor fails if the first node lacks space for some topics of -mb, with the headers of their records.
func (s *study) checkRoomFor(c *cluster, topics int) error {
	if need, free := 2*int64(topics)*s.topicBytes(), compare.FreeRoom(c.dataDir(1)); free < need {
		return fmt.Errorf("%d MB are free and %d are needed: lower -mb or name fewer files", free/1e6, need/1e6)
	}
	return nil
}

// reportStored divides the directory's growth, and the bytes written to the device, among the topics. Each has an equal share of the
// files that belong to none, and a share by its size of what was written while they were compressed.
func (c *cluster) reportStored(ctx context.Context, all []*history, empty int64, written []int64, rewritten int64) error {
	sizes := make([]int64, len(all))
	var sum, common int64
	for i, h := range all {
		files, err := c.filesOf(ctx, h)
		if err != nil {
			return err
		}
		sizes[i] = diskBytes(files...)
		sum += sizes[i]
	}
	if !isKafka(c.system) {
		whole, length := sizesOf(c.dataDir(1))
		common = whole - empty - sum
		c.report("data directory, MB: empty", float64(empty)/1e6)
		c.report("data directory, MB: settled", float64(whole)/1e6)
		c.report("data directory, MB: settled, by the files' lengths", float64(length)/1e6)
		c.report("data directory, MB: growth outside the partitions", float64(common)/1e6)
	}

	for i, h := range all {
		of := h.batching.name + ": " + h.name
		records := float64(h.total())
		c.reportPaired(diskSubject+of, float64(sizes[i]+common/int64(len(all)))/records)
		if c.volumes != nil {
			c.reportPaired(deviceSubject+of, (float64(written[i])+float64(rewritten)*float64(sizes[i])/float64(sum))/records)
		}
	}
	return nil
}

// filesOf returns Kafka's log files of a topic, without its indexes, or millrace's directories of it.
func (c *cluster) filesOf(ctx context.Context, h *history) ([]string, error) {
	pattern := h.topic + "-*/*.log"
	if !isKafka(c.system) {
		m, err := ask[*kmsg.MetadataResponse](ctx, c.node(1).Address,
			&kmsg.MetadataRequest{Version: 10, Topics: []kmsg.MetadataRequestTopic{{Topic: &h.topic}}})
		if err != nil || len(m.Topics) == 0 {
			return nil, errors.Join(err, errIncomplete)
		}
		pattern = fmt.Sprintf("%x-*", m.Topics[0].TopicID)
	}

	files, err := filepath.Glob(filepath.Join(c.dataDir(1), pattern))
	if err == nil && files == nil {
		err = fmt.Errorf("%s has no %s", c.dataDir(1), pattern)
	}
	return files, err
}

// deviceMeter counts the bytes written to the first node's volume. Its error is sticky.
type deviceMeter struct {
	cluster *cluster
	last    int64
	err     error
}

// lap writes back all files, and returns the bytes since the last call, or 0 without a volume.
func (m *deviceMeter) lap() int64 {
	m.err = errors.Join(m.err, m.cluster.syncFiles())
	if m.cluster.volumes == nil {
		return 0
	}
	before := m.last
	now, err := m.cluster.volumes[0].WrittenBytes()
	m.last = now
	m.err = errors.Join(m.err, err)
	return now - before
}

func (c *cluster) replayCached(ctx context.Context, histories []*history) error {
	if err := c.restart(ctx, histories); err != nil {
		return err
	}
	return c.replay(ctx, cachedSubject, histories)
}

// replayCold leaves the topics in the page cache again.
func (c *cluster) replayCold(ctx context.Context, histories []*history) error {
	if err := c.restart(ctx, histories); err != nil {
		return err
	}
	if err := c.chill(); err != nil {
		return err
	}
	before, _ := c.volumes[0].ReadBytes() // The second reading fails too.
	if err := c.replay(ctx, coldSubject, histories); err != nil {
		return err
	}
	after, err := c.volumes[0].ReadBytes()
	c.report(coldSubject+", MB read from the device", float64(after-before)/1e6)
	return errors.Join(err, c.unlimit())
}

// replay times a franz-go consumer at its defaults.
func (c *cluster) replay(ctx context.Context, subject string, histories []*history) error {
	for _, h := range histories {
		err := c.timed(subject+rateUnit+": "+h.name, subject+cpuUnit+": "+h.name, func() (int64, error) { return c.readBack(ctx, h) })
		if err != nil {
			return err
		}
	}
	return nil
}
