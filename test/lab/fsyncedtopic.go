package lab

import (
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	bt "millrace/test/brokertest"
)

const FsyncedPartitions = 6

// FsyncedTopic has flush.messages=1, and all its partitions are first led by node 1. Each has the same number of records.
type FsyncedTopic struct {
	*Lab
	Topic   bt.Topic
	Records int
}

func (l *Lab) NewFsyncedTopic(partitions int, configs ...string) *FsyncedTopic {
	all := map[string]string{"min.insync.replicas": "2", "flush.messages": "1"}
	for pair := range slices.Chunk(configs, 2) {
		all[pair[0]] = pair[1]
	}
	return &FsyncedTopic{Lab: l, Topic: l.NewTopic(l.T, all, slices.Repeat([][]int32{{1, 2, 3}}, partitions)...)}
}

func FsyncedValue(partition int32, offset int) string {
	return fmt.Sprintf("<record %d of partition %d>", offset, partition)
}

func (f *FsyncedTopic) Partitions() []kmsg.MetadataResponseTopicPartition {
	return f.Nodes[0].Metadata(f.T, f.Topic.Name).Topics[0].Partitions
}

// Fill adds records with requests that name every partition, so that the journal is used if there are several.
func (f *FsyncedTopic) Fill(records int) {
	conn, parts := bt.Dial(f.T, f.Nodes[0].Addr), make([]bt.Part, len(f.Partitions()))
	defer conn.NetConn.Close()
	for p := range int32(len(parts)) {
		f.Nodes[0].AwaitPartition(f.T, f.Topic, p, bt.InSync)
	}
	for range records {
		for p := range int32(len(parts)) {
			parts[p] = bt.Part{Partition: p, Records: bt.BatchOf(FsyncedValue(p, f.Records)).Encode()}
		}
		for _, answer := range conn.ProduceParts(9, -1, f.Topic, parts...) {
			bt.Want(f.T, "error code", answer.ErrorCode, bt.ErrNone)
		}
		f.Records++
	}
}

// WantAll waits until each partition has so many replicas in sync, and checks that its leader serves every record.
func (f *FsyncedTopic) WantAll(inSync int) {
	f.T.Helper()
	for p := range int32(len(f.Partitions())) {
		var conn *bt.Conn
		f.Await("the leader knows its high watermark", func() bool {
			state := f.Nodes[0].AwaitPartition(f.T, f.Topic, p, func(p bt.Partition) bool { return len(p.ISR) == inSync })
			conn = bt.Dial(f.T, f.Node(state.Leader).Addr)
			return conn.ListOffset(f.Topic, p, -1).ErrorCode == bt.ErrNone
		})
		var records []bt.Record
		f.Await("the log is read to its end", func() bool { // Damage below a checkpoint is repaired when a read meets it.
			part := conn.Fetch(f.Topic, p, int64(len(records)))
			batches, err := bt.DecodeBatches(part.RecordBatches)
			f.Check(err)
			for _, batch := range batches {
				records = append(records, batch.Records...)
			}
			return part.ErrorCode == bt.ErrNone && int64(len(records)) >= part.HighWatermark
		})
		if len(records) != f.Records {
			f.T.Errorf("partition %d has %d of %d acknowledged records", p, len(records), f.Records)
		}
		for offset, r := range records {
			bt.Want(f.T, "record", string(r.Value), FsyncedValue(p, offset))
		}
	}
}

func (f *FsyncedTopic) PreferNode1() {
	f.Await("node 1 leads", func() bool {
		f.Nodes[0].Request(f.T, &kmsg.ElectLeadersRequest{TimeoutMillis: 1000}, 2)
		return !slices.ContainsFunc(f.Partitions(), func(p kmsg.MetadataResponseTopicPartition) bool { return p.Leader != 1 })
	})
}
