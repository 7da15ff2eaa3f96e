package cluster

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	bt "millrace/test/brokertest"
)

const fsyncedPartitions = 6

// fsyncedTopic has flush.messages=1, and all its partitions are first led by node 1. Each has the same number of records.
type fsyncedTopic struct {
	*lab
	topic   bt.Topic
	records int
}

func (l *lab) newFsyncedTopic(partitions int, configs ...string) *fsyncedTopic {
	all := map[string]string{"min.insync.replicas": "2", "flush.messages": "1"}
	for pair := range slices.Chunk(configs, 2) {
		all[pair[0]] = pair[1]
	}
	return &fsyncedTopic{lab: l, topic: l.NewTopic(l.t, all, slices.Repeat([][]int32{{1, 2, 3}}, partitions)...)}
}

func fsyncedValue(partition int32, offset int) string {
	return fmt.Sprintf("<record %d of partition %d>", offset, partition)
}

func (f *fsyncedTopic) partitions() []kmsg.MetadataResponseTopicPartition {
	return f.Nodes[0].Metadata(f.t, f.topic.Name).Topics[0].Partitions
}

// fill adds records with requests that name every partition, so that the journal is used if there are several.
func (f *fsyncedTopic) fill(records int) {
	conn, parts := bt.Dial(f.t, f.Nodes[0].Addr), make([]bt.Part, len(f.partitions()))
	defer conn.NetConn.Close()
	for p := range int32(len(parts)) {
		f.Nodes[0].AwaitPartition(f.t, f.topic, p, bt.InSync)
	}
	for range records {
		for p := range int32(len(parts)) {
			parts[p] = bt.Part{Partition: p, Records: bt.BatchOf(fsyncedValue(p, f.records)).Encode()}
		}
		for _, answer := range conn.ProduceParts(9, -1, f.topic, parts...) {
			bt.Want(f.t, "error code", answer.ErrorCode, bt.ErrNone)
		}
		f.records++
	}
}

// wantAll waits until each partition has so many replicas in sync, and checks that its leader serves every record.
func (f *fsyncedTopic) wantAll(inSync int) {
	f.t.Helper()
	for p := range int32(len(f.partitions())) {
		var conn *bt.Conn
		f.await("the leader knows its high watermark", func() bool {
			state := f.Nodes[0].AwaitPartition(f.t, f.topic, p, func(p bt.Partition) bool { return len(p.ISR) == inSync })
			conn = bt.Dial(f.t, f.Node(state.Leader).Addr)
			return conn.ListOffset(f.topic, p, -1).ErrorCode == bt.ErrNone
		})
		var records []bt.Record
		f.await("the log is read to its end", func() bool { // Damage below a checkpoint is mended when a read meets it.
			part := conn.Fetch(f.topic, p, int64(len(records)))
			batches, err := bt.DecodeBatches(part.RecordBatches)
			f.check(err)
			for _, batch := range batches {
				records = append(records, batch.Records...)
			}
			return part.ErrorCode == bt.ErrNone && int64(len(records)) >= part.HighWatermark
		})
		if len(records) != f.records {
			f.t.Errorf("partition %d has %d of %d acknowledged records", p, len(records), f.records)
		}
		for offset, r := range records {
			bt.Want(f.t, "record", string(r.Value), fsyncedValue(p, offset))
		}
	}
}

// onLoopDevices fills a topic, cuts the power of all nodes, lets damage change their files, and expects every record back.
func onLoopDevices(t *testing.T, partitions int, damage func(*fsyncedTopic)) {
	bt.Long(t)
	inLab(t, 3, func(l *lab) {
		var disks []*labDisk
		for _, n := range l.Nodes {
			disk := l.newDiskOf(fileSystem{ext4.mkfs, 1 << 30}) // The journal needs room.
			l.need(disk != nil)
			n.Settings["log.dirs"], disks = disk.dataDir, append(disks, disk)
		}
		l.set("log.flush.interval.messages", "1")
		l.start()
		f := l.newFsyncedTopic(partitions)
		for _, n := range l.Nodes { // The topic is then older than the brokers' sessions, as in a cluster that has run for long.
			n.Pause(t)
		}
		for _, n := range l.Nodes {
			n.Kill(t)
		}
		l.start()
		f.preferNode1()
		f.fill(50)
		for _, n := range l.Nodes {
			n.Pause(t)
		}
		for i, n := range l.Nodes {
			disks[i].fail()
			n.Kill(t)
			disks[i].remount()
		}
		damage(f)
		l.start()
		f.wantAll(3)
	})
}

func (f *fsyncedTopic) preferNode1() {
	f.await("node 1 leads", func() bool {
		f.Nodes[0].Request(f.t, &kmsg.ElectLeadersRequest{TimeoutMillis: 1000}, 2)
		return !slices.ContainsFunc(f.partitions(), func(p kmsg.MetadataResponseTopicPartition) bool { return p.Leader != 1 })
	})
}

func (f *fsyncedTopic) filesOf(n *bt.Node, pattern string) []string {
	paths, _ := filepath.Glob(n.Settings["log.dirs"] + "/" + pattern)
	if len(paths) == 0 {
		f.t.Fatalf("node %d has no %s", n.ID, pattern)
	}
	return paths
}

// flipRecord flips a bit of a record of partition 0 wherever a node has it.
func (f *fsyncedTopic) flipRecord(n *bt.Node, pattern string, offset int) {
	flipped := false
	for _, path := range f.filesOf(n, pattern) {
		b, err := os.ReadFile(path)
		f.check(err)
		if at := bytes.Index(b, []byte(fsyncedValue(0, offset))); at >= 0 {
			b[at] ^= 1
			f.check(os.WriteFile(path, b, 0o600))
			flipped = true
		}
	}
	if !flipped {
		f.t.Fatalf("node %d has record %d in no %s", n.ID, offset, pattern)
	}
}

func (f *fsyncedTopic) wantInspectToFind(n *bt.Node, text string) {
	binary, err := bt.Binary()
	f.check(err)
	out := f.run("sh", "-c", `"$0" inspect --data-dir "$1"; echo status $?`, binary, n.Settings["log.dirs"])
	if !strings.Contains(out, text) || !strings.HasSuffix(out, "status 1") {
		f.t.Errorf("inspect does not fail with %q:\n%s", text, out)
	}
}

func TestV30BitInEachJournalOnLoopDevices(t *testing.T) {
	onLoopDevices(t, fsyncedPartitions, func(f *fsyncedTopic) {
		for i, n := range f.Nodes {
			f.flipRecord(n, "journal/*", 45-10*i)
			f.wantInspectToFind(n, "an entry is damaged")
		}
	})
}

func TestV31JournalsMovedAwayOnLoopDevices(t *testing.T) {
	onLoopDevices(t, fsyncedPartitions, func(f *fsyncedTopic) {
		for _, n := range f.Nodes[:2] {
			for _, path := range f.filesOf(n, "journal/*") {
				f.check(os.Remove(path))
			}
			f.wantInspectToFind(n, "the file is missing")
		}
	})
}

func TestV32BitInEachFsyncedTailOnLoopDevices(t *testing.T) {
	onLoopDevices(t, 1, func(f *fsyncedTopic) {
		for i, n := range f.Nodes {
			f.flipRecord(n, "*-0/*.msg", 49-10*i)
		}
	})
}
