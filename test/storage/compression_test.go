package storage

import (
	"bytes"
	"crypto/rand"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"testing"

	"millrace/diskio"
	"millrace/engine/chunkformat"
	"millrace/engine/ondisk"
	bt "millrace/test/brokertest"
)

// segmentBytes returns the size of a broker's segment files.
func segmentBytes(b *bt.Broker) (bytes int64) {
	paths, _ := filepath.Glob(filepath.Join(b.DataDir, "*", "*.msg*"))
	for _, path := range paths {
		if info, err := os.Stat(path); err == nil {
			bytes += info.Size()
		}
	}
	return bytes
}

// fillLogs writes 300 batches of log lines, with a committed and an aborted transaction after every hundred.
func fillLogs(t *testing.T, c *bt.Conn, topic bt.Topic) {
	x := c.NewTransactor(topic)
	for i := range int64(300) {
		c.MustProduce(topic, 0, bt.LogBatch(int16(i%5), 100*i))
		for _, commit := range []bool{true, false} {
			if i%100 == 50 {
				bt.Want(t, "produce", x.Produce(12, fmt.Sprint("commit ", commit)), bt.ErrNone)
				bt.Want(t, "end", x.End(5, commit), bt.ErrNone)
				x.AwaitState(map[bool]string{true: "CompleteCommit", false: "CompleteAbort"}[commit])
			}
		}
	}
}

// answersOf returns what fetches of several versions and isolation levels, and lookups by time, get from a partition.
func answersOf(c *bt.Conn, topic bt.Topic) (all []any) {
	for _, r := range c.Records(topic, 0, 0) {
		r.OffsetDelta = 0 // A response may end in the middle of a batch.
		all = append(all, r)
	}
	for offset := int64(0); offset < c.LogEnd(topic, 0); offset += 1021 {
		for _, version := range []int16{2, 4, 12} {
			req := bt.FetchRequest(version, 0, topic, bt.FetchFrom{Offset: offset})
			req.Topics[0].Partitions[0].PartitionMaxBytes = 1
			req.IsolationLevel = int8(version / 12)
			p := c.FetchParts(req)[0]
			all = append(all, p.ErrorCode, p.RecordBatches)
		}
		all = append(all, c.ListOffset(topic, 0, bt.FixedTime+offset))
	}
	return append(all, c.ListOffset(topic, 0, -3 /* the largest timestamp */))
}

func TestCompressionAtRestChangesNoAnswer(t *testing.T) {
	t.Parallel()
	b := bt.Start(t, map[string]string{"log.retention.ms": "-1"})
	b.SkipOnKafka(t, "it has no "+bt.CompressAfter)
	c := bt.Dial(t, b.Addr)
	topic := b.CreateTopic(t, "logs", 1, bt.Decoded())
	fillLogs(t, c, topic)
	want, plainBytes := answersOf(c, topic), segmentBytes(b)

	commandPrints(t, "config set topic logs "+bt.CompressAfter+"=0 --timeout 60s --broker "+b.Addr)
	bt.Eventually(t, "the log takes a twentieth", func() bool { return segmentBytes(b) < plainBytes/20 })
	for _, when := range []string{"at once", "after a kill"} {
		for i, got := range answersOf(bt.Dial(t, b.Addr), topic) {
			if !reflect.DeepEqual(got, want[i]) {
				t.Fatalf("%s answer %d is %.300s, and was %.300s", when, i, fmt.Sprint(got), fmt.Sprint(want[i]))
			}
		}
		b.Kill(t)
		b.Restart(t)
	}

	b.Stop(t)
	commandPrints(t, "inspect --records --data-dir "+b.DataDir, "key 29999", "!checksum")
}

// TestCompressedGoldenDirectory opens what level 15 has stored. With MILLRACE_TEST_GOLDEN=FILE it creates such a directory.
func TestCompressedGoldenDirectory(t *testing.T) {
	const batches = 150
	if file := os.Getenv("MILLRACE_TEST_GOLDEN"); file != "" {
		b := bt.Start(t, nil)
		c := bt.Dial(t, b.Addr)
		topic := b.CreateTopic(t, "logs", 1, map[string]string{bt.CompressAfter: "0", "retention.ms": "-1"})
		for i := range int64(batches) {
			c.MustProduce(topic, 0, bt.LogBatch(bt.None, 100*i))
		}
		bt.Eventually(t, "the log is compressed", func() bool { return segmentBytes(b) < 100_000 })
		b.Kill(t)
		bt.Want(t, "pack", pack(file, b.DataDir), nil)
		return
	}

	b, err := launchGolden(t, "testdata/compressed-1.tar.gz")
	bt.Want(t, "start", err, nil)
	c := bt.Dial(t, b.Addr)
	all := c.Batches(namedTopic(c, "logs"), 0, 0)
	bt.Want(t, "batches", len(all), batches)
	for i, batch := range all {
		bt.WantRecords(t, "golden", batch.Records, bt.LogBatch(0, 100*int64(i)).Records, 100*int64(i))
	}
}

func TestCheckLeavesAPartitionNearItsSizeLimit(t *testing.T) {
	t.Parallel()
	const limit = 10_000_000
	b := bt.Start(t, map[string]string{"log.retention.check.interval.ms": "200", "log.segment.delete.delay.ms": "0"})
	b.SkipOnKafka(t, "it deletes only whole segments of segment.bytes")
	c := bt.Dial(t, b.Addr)
	topic := b.NewTopic(t, 1, map[string]string{"retention.bytes": fmt.Sprint(limit), bt.CompressAfter: "-1"})
	for range 200 {
		c.MustProduce(topic, 0, bt.BatchOf(string(make([]byte, 200_000))))
	}

	bt.Eventually(t, "the partition is within a fifth of its limit", func() bool { return segmentBytes(b) < limit*6/5 })
	if kept := 200_000 * (c.LogEnd(topic, 0) - c.LogStart(topic, 0)); kept < limit*99/100 {
		t.Fatalf("only %d bytes are kept", kept)
	}
}

func TestLoweredSizeLimitShrinksEveryReplicaOfAnIdlePartition(t *testing.T) {
	t.Parallel()
	const limit, records, randomBytes = 3_000_000, 120, 100_000
	cluster := bt.StartCluster(t, 3, "log.retention.check.interval.ms=200", "log.segment.delete.delay.ms=0")
	topic := cluster.NewTopic(t, nil, []int32{1, 2, 3})
	leader := cluster.Node(1)
	c := bt.Dial(t, leader.Addr)
	for range records {
		value := make([]byte, 2*randomBytes)
		rand.Read(value[:randomBytes])
		c.MustProduce(topic, 0, bt.BatchOf(string(value)))
	}

	commandPrints(t, fmt.Sprintf("config set topic %s retention.bytes=%d --broker %s", topic.Name, limit, leader.Addr))
	for _, n := range cluster.Nodes {
		bt.Eventually(t, "the replica is within 2 MiB of its limit", func() bool { return segmentBytes(n.Broker) < limit+2<<20 })
	}
	if kept := len(c.Batches(topic, 0, c.LogStart(topic, 0))); kept < limit/randomBytes*9/10 {
		t.Fatalf("only %d records are kept", kept)
	}
}

func TestInspectNamesADamagedChunk(t *testing.T) {
	t.Parallel()
	b := bt.Start(t, nil)
	b.SkipOnKafka(t, "it has no "+bt.CompressAfter)
	topic := b.CreateTopic(t, "logs", 1, map[string]string{"retention.ms": "-1"})
	c := bt.Dial(t, b.Addr)
	for i := range int64(300) {
		c.MustProduce(topic, 0, bt.LogBatch(bt.None, 100*i))
	}
	at, plainBytes := " --timeout 60s --broker "+b.Addr, segmentBytes(b)
	commandPrints(t, "config set topic logs "+bt.CompressAfter+"=0"+at)
	bt.Eventually(t, "the log is compressed", func() bool { return segmentBytes(b) < plainBytes/20 })
	b.Stop(t)

	paths, _ := filepath.Glob(filepath.Join(b.DataDir, "*", "*-2.msg"))
	bt.Require(t, "the compressed files", len(paths), 1)
	file, err := ondisk.OpenSegment(diskio.Plain(), paths[0])
	bt.Require(t, "open", err, nil)
	chunks := file.Chunks().Chunks
	file.Close()
	intact, err := os.ReadFile(paths[0])
	bt.Require(t, "read", err, nil)

	for _, chunk := range []chunkformat.Chunk{chunks[0], chunks[1], chunks[len(chunks)-1]} {
		damaged := bytes.Clone(intact)
		damaged[chunk.Position+chunk.Size/2] ^= 1
		bt.Require(t, "write", os.WriteFile(paths[0], damaged, 0o644), nil)
		for _, flag := range []string{"", " --repair"} {
			commandPrints(t, "inspect --data-dir "+b.DataDir+flag, paths[0], "restore the file from a backup", "!on record",
				fmt.Sprintf("chunk at byte %d of the file, so offsets %d to %d cannot be read", chunk.Position, chunk.Base, chunk.End-1))
		}
	}
}
