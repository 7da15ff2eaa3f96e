package main

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/bench/compare"
	"millrace/bench/sample"
)

// The row in this file stores each corpus in a topic for each batching.
const (
	diskSubject   = "disk, bytes a record of "
	deviceSubject = "written to the device, bytes a record of "

	// Kafka takes single records slowly, and stores each as it came. So a part of them gives the same figure.
	kafkaSinglesDivisor = 8
)

func batchings() []sample.Batching {
	return []sample.Batching{singleRecords(), smallBatches(), largeBatches()}
}

func (s *study) disk(ctx context.Context, k *contest) error {
	k.each(ctx, "storing", rowTimeout, func(c *cluster, ctx context.Context) error { return s.store(ctx, c) })
	return nil
}

// store writes the topics, has them compressed, reports what they take, and reads them back.
func (s *study) store(ctx context.Context, c *cluster) error {
	kinds := batchings()
	if err := s.checkRoomFor(c, len(kinds)*len(s.corpora)); err != nil {
		return err
	}
	empty := diskBytes(c.dataDir(1))
	device := &deviceMeter{cluster: c}
	device.lap()

	var all []*sample.History
	var written []int64
	for _, b := range kinds {
		bytes := s.topicBytes()
		if isKafka(c.system) && b == singleRecords() {
			bytes /= kafkaSinglesDivisor
		}
		c.say("writing " + b.Name)
		for _, corpus := range s.corpora {
			h, err := s.writeCorpus(ctx, c, corpus, b, bytes)
			if err != nil {
				return err
			}
			all = append(all, h)
			written = append(written, device.lap())
		}
	}

	if err := s.compress(ctx, c, "disk", all...); err != nil {
		return err
	}
	settled := diskBytes(c.dataDir(1))
	rewritten := device.lap()
	if device.err != nil {
		return device.err
	}
	if err := c.reportStored(ctx, all, empty, written, rewritten); err != nil {
		return err
	}

	c.say("reading back")
	if err := c.restart(ctx, all); err != nil {
		return err
	}
	for _, h := range all {
		if _, err := c.readBack(ctx, h); err != nil {
			return err
		}
	}
	if !isKafka(c.system) {
		later := diskBytes(c.dataDir(1))
		c.report("data directory, MB: after a restart and reading", float64(later)/1e6)
		if shrunk(settled, later) {
			c.table.note("disk: the directory of " + c.system + " went on shrinking after it was measured, as it may on a busy host")
		}
	}
	return nil
}

// writeCorpus makes a topic of one partition.
func (s *study) writeCorpus(ctx context.Context, c *cluster, corpus *sample.Corpus, b sample.Batching,
	bytes int64) (*sample.History, error) {
	stream, err := s.stream(corpus, b)
	if err != nil {
		return nil, err
	}
	return c.writeHistory(ctx, stream, stream.RecordsFor(bytes))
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
func (c *cluster) reportStored(ctx context.Context, all []*sample.History, empty int64, written []int64, rewritten int64) error {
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
		of := h.Batching.Name + ": " + h.Name
		records := float64(h.Total())
		c.reportPaired(diskSubject+of, float64(sizes[i]+common/int64(len(all)))/records)
		if c.volumes != nil {
			c.reportPaired(deviceSubject+of, (float64(written[i])+float64(rewritten)*float64(sizes[i])/float64(sum))/records)
		}
	}
	return nil
}

// filesOf returns Kafka's log files of a topic, without its indexes, or millrace's directories of it.
func (c *cluster) filesOf(ctx context.Context, h *sample.History) ([]string, error) {
	pattern := h.Topic + "-*/*.log"
	if !isKafka(c.system) {
		m, err := ask[*kmsg.MetadataResponse](ctx, c.node(1).Address,
			&kmsg.MetadataRequest{Version: 10, Topics: []kmsg.MetadataRequestTopic{{Topic: &h.Topic}}})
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
