package storage

import (
	"archive/tar"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	bt "millrace/test/brokertest"
)

// The contents of a golden directory.
const (
	goldenTime       = bt.FixedTime
	goldenPartitions = 3
	goldenBatches    = 20
	goldenRounds     = 12
	goldenKeys       = 3
	goldenClient     = "limited"
	goldenRate       = 1e6
)

// TestGoldenDirectories starts on data directories left by killed older builds, one for each version of the cluster state's
// snapshot, and checks that all their data is there. With MILLRACE_TEST_GOLDEN=FILE it creates such a directory with the binary
// that MILLRACE_TEST_BINARY names.
func TestGoldenDirectories(t *testing.T) {
	if bt.Outside() != "" {
		t.Skip("needs directories of its own")
	}
	if file := os.Getenv("MILLRACE_TEST_GOLDEN"); file != "" {
		b := bt.Start(t, nil)
		fillGolden(t, b)
		b.Kill(t)
		if err := pack(file, b.DataDir); err != nil {
			t.Fatal(err)
		}
		return
	}
	files, err := filepath.Glob("testdata/data-*.tar.gz")
	if err != nil || len(files) < 4 {
		t.Fatalf("golden directories %v, %v", files, err)
	}
	for _, file := range files {
		t.Run(filepath.Base(file), func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			if err := unpack(file, filepath.Join(dir, "data")); err != nil {
				t.Fatal(err)
			}
			b, err := bt.Launch(dir, map[string]string{"offsets.retention.minutes": "2147483647", "millrace.clock.check": "false"})
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(b.End)
			var version int
			if _, err := fmt.Sscanf(filepath.Base(file), "data-%d.tar.gz", &version); err != nil {
				t.Fatal(err)
			}
			checkGolden(t, b, version, 0)
			b.Stop(t)
			b.Restart(t)
			checkGolden(t, b, version, 1)
		})
	}
}

func goldenValue(partition int32, batch, i int) string {
	return fmt.Sprintf("%d-%d-%d", partition, batch, i)
}

func goldenBatch(partition int32, batch int) *bt.Batch {
	var values []string
	for i := range 5 {
		values = append(values, goldenValue(partition, batch, i))
	}
	return bt.NewBatch(bt.Values(goldenTime+int64(batch), values...)...)
}

// goldenState is long, so that the segments roll.
func goldenState(key, round int) string {
	return strings.Repeat(fmt.Sprint("state ", key, " ", round, " "), 6000)
}

func fillGolden(t *testing.T, b *bt.Broker) {
	c := bt.Dial(t, b.Addr)
	plain := b.CreateTopic(t, "plain", goldenPartitions, map[string]string{"retention.ms": "-1", "max.message.bytes": "500000"})
	for p := range int32(goldenPartitions) {
		for i := range goldenBatches {
			c.MustProduce(plain, p, goldenBatch(p, i))
		}
	}
	sequenced := b.CreateTopic(t, "sequenced", 1, map[string]string{"retention.ms": "-1"})
	id, epoch := c.ProducerID()
	c.MustProduce(sequenced, 0, goldenBatch(0, 0).Idempotent(id, epoch, 0))
	gone := b.CreateTopic(t, "gone", 1, nil)
	c.MustProduce(gone, 0, bt.BatchOf("gone"))
	bt.Want(t, "deletion", c.Request(bt.DeleteTopicsRequest("gone"), 5).(*kmsg.DeleteTopicsResponse).Topics[0].ErrorCode, bt.ErrNone)

	client, err := kgo.NewClient(kgo.SeedBrokers(b.Addr))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	admin := kadm.NewClient(client)
	c.SetQuota(t, "client-id", goldenClient, "producer_byte_rate", goldenRate)
	var before kadm.Offsets
	before.AddOffset("plain", 0, 10, -1)
	if _, err := admin.DeleteRecords(t.Context(), before); err != nil {
		t.Fatal(err)
	}
	for i := range 400 { // some megabytes, so that there is a snapshot
		var offsets kadm.Offsets
		for p := range int32(goldenPartitions) {
			offsets.Add(kadm.Offset{Topic: "plain", Partition: p, At: int64(i), LeaderEpoch: -1, Metadata: strings.Repeat("m", 4000)})
		}
		if err := admin.CommitAllOffsets(t.Context(), "readers", offsets); err != nil {
			t.Fatal(err)
		}
	}
	compact, segment, ratio := "compact", "1048576", "0.01"
	made, err := admin.CreateTopic(t.Context(), 1, 1, map[string]*string{
		"cleanup.policy":            &compact,
		"segment.bytes":             &segment,
		"min.cleanable.dirty.ratio": &ratio,
	}, "states")
	if errors.Is(err, kerr.InvalidConfig) {
		return // the program does not compact yet
	}
	if err != nil {
		t.Fatal(err)
	}
	states := bt.Topic{Name: "states", ID: made.ID}
	for round := range goldenRounds {
		for key := range goldenKeys {
			records := bt.Values(goldenTime, goldenState(key, round))
			records[0].Key = fmt.Append(nil, "key ", key)
			c.MustProduce(states, 0, bt.NewBatch(records...))
		}
	}
	bt.Eventually(t, "a compacted segment", func() bool {
		compacted, _ := filepath.Glob(filepath.Join(b.DataDir, "*", "*-2.msg"))
		return len(compacted) > 0
	})
}

// checkGolden checks everything that builds with the given snapshot version could create. more is the number of records that
// have since been added to each partition.
func checkGolden(t *testing.T, b *bt.Broker, version int, more int64) {
	t.Helper()
	c := bt.Dial(t, b.Addr)
	metadata := c.Request(kmsg.NewPtrMetadataRequest(), 12).(*kmsg.MetadataResponse)
	topics := map[string]bt.Topic{}
	for _, topic := range metadata.Topics {
		topics[*topic.Topic] = bt.Topic{Name: *topic.Topic, ID: topic.TopicID}
	}
	compacts := version >= 2
	if n := map[bool]int{true: 3, false: 2}[compacts]; len(topics) != n {
		t.Fatalf("%d topics expected: %v", n, topics)
	}
	plain, sequenced := topics["plain"], topics["sequenced"]
	for p := range int32(goldenPartitions) {
		start := map[int32]int64{0: 10}[p]
		bt.Want(t, "log start", c.LogStart(plain, p), start)
		bt.Want(t, "log end", c.LogEnd(plain, p), 5*goldenBatches+more)
		for _, r := range c.Records(plain, p, start) {
			if r.Offset >= 5*goldenBatches {
				break
			}
			batch := int(r.Offset / 5)
			bt.Want(t, "value", string(r.Value), goldenValue(p, batch, int(r.Offset%5)))
			bt.Want(t, "timestamp", r.Timestamp, goldenTime+int64(batch))
		}
		bt.Want(t, "records", len(c.Records(plain, p, start)), int(5*goldenBatches+more-start))
		bt.Want(t, "offset by time", c.ListOffset(plain, p, goldenTime+7).Offset, 35)
		c.MustProduce(plain, p, bt.BatchOf("more"))
	}
	committed := c.Committed("readers", plain)
	bt.Want(t, "committed offset", committed.Offset, 399)
	bt.Want(t, "its metadata", len(*committed.Metadata), 4000)
	for i, r := range c.Records(sequenced, 0, 0) { // the producer's state expires after a day
		bt.Want(t, "value of an idempotent producer", string(r.Value), goldenValue(0, 0, i))
	}
	bt.Want(t, "log end of an idempotent producer", c.LogEnd(sequenced, 0), 5)
	if compacts {
		checkGoldenStates(t, c, topics["states"])
	}
	if version >= 4 {
		all := c.Request(kmsg.NewPtrDescribeClientQuotasRequest(), 1).(*kmsg.DescribeClientQuotasResponse).Entries
		if len(all) != 1 || *all[0].Entity[0].Name != goldenClient || len(all[0].Values) != 1 || all[0].Values[0].Value != goldenRate {
			t.Errorf("quotas: %+v", all)
		}
	}
	config := kmsg.NewPtrDescribeConfigsRequest()
	config.Resources = []kmsg.DescribeConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeTopic,
		ResourceName: "plain",
		ConfigNames:  []string{"max.message.bytes"},
	}}
	bt.Want(t, "a config", *c.Request(config, 4).(*kmsg.DescribeConfigsResponse).Resources[0].Configs[0].Value, "500000")
}

func checkGoldenStates(t *testing.T, c *bt.Conn, states bt.Topic) {
	t.Helper()
	found := map[string]string{}
	for offset, end := c.LogStart(states, 0), c.LogEnd(states, 0); offset < end; {
		for _, r := range c.Records(states, 0, offset) {
			found[string(r.Key)], offset = string(r.Value), r.Offset+1
		}
	}
	for key := range goldenKeys {
		bt.Want(t, "state", found[fmt.Sprint("key ", key)] == goldenState(key, goldenRounds-1), true)
	}
}

// pack writes the files of a directory into an archive.
func pack(file, dir string) error {
	out, err := os.Create(file)
	if err != nil {
		return err
	}
	zipped, _ := gzip.NewWriterLevel(out, gzip.BestCompression)
	archive := tar.NewWriter(zipped)
	if err := archive.AddFS(os.DirFS(dir)); err != nil {
		return err
	}
	return errors.Join(archive.Close(), zipped.Close(), out.Close())
}

func unpack(file, dir string) error {
	in, err := os.Open(file)
	if err != nil {
		return err
	}
	defer in.Close()
	zipped, err := gzip.NewReader(in)
	if err != nil {
		return err
	}
	archive := tar.NewReader(zipped)
	for {
		h, err := archive.Next()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		path := filepath.Join(dir, h.Name)
		if h.FileInfo().IsDir() {
			if err := os.MkdirAll(path, 0o755); err != nil {
				return err
			}
			continue
		}
		content, err := io.ReadAll(archive)
		if err == nil {
			err = errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, content, 0o644))
		}
		if err != nil {
			return err
		}
	}
}
