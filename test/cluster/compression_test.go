package cluster

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/test/brokertest"
	"millrace/test/checker"
	"millrace/test/lab"
)

func orderValue(n int) string {
	return fmt.Sprintf(`{"order":%d,"state":"delivered","carrier":"post","note":"%0400d"}`, n, n%7)
}

// topicBytes returns the size of the files that a node has of a topic.
func topicBytes(n *brokertest.Node, topic brokertest.Topic) (bytes int64) {
	paths, _ := filepath.Glob(filepath.Join(n.DataDir, fmt.Sprintf("%x-*", topic.ID), "*"))
	for _, path := range paths {
		if info, err := os.Stat(path); err == nil {
			bytes += info.Size()
		}
	}
	return bytes
}

// TestKillsDuringCompressionLoseNothing kills nodes while a busy partition is compressed a second after its records have come, or for
// MILLRACE_TEST_TIME. Its producers use every codec, and none. At last a node loses its disk.
func TestKillsDuringCompressionLoseNothing(t *testing.T) {
	lab.Run(t, 3, func(l *lab.Lab) {
		l.Set(brokertest.CompressAfter, "1000")
		l.StartAll()
		w := checker.StartLog(l)
		defer w.Close()
		topic := l.NewTopic(t, nil, []int32{1, 2, 3})
		var producers []*kgo.Client
		codecs := []kgo.CompressionCodec{kgo.Lz4Compression(), kgo.ZstdCompression(), kgo.SnappyCompression(), kgo.GzipCompression()}
		for _, codec := range append(codecs, kgo.NoCompression()) {
			producers = append(producers, w.Client(kgo.DefaultProduceTopic(topic.Name), kgo.ProducerBatchCompression(codec)))
		}

		sent := 0
		stop := make(chan struct{})
		var producing sync.WaitGroup
		producing.Go(func() {
			for tick := time.Tick(20 * time.Millisecond); ; {
				select {
				case <-stop:
					return
				case <-tick:
				}
				var burst []*kgo.Record
				for i := range 200 {
					burst = append(burst, kgo.StringRecord(orderValue(sent+i)))
				}
				producer := producers[sent/len(burst)%len(producers)]
				if err := producer.ProduceSync(t.Context(), burst...).FirstErr(); err != nil {
					t.Errorf("produce: %v", err)
					return
				}
				sent += len(burst)
			}
		})
		stopProducing := sync.OnceFunc(func() { close(stop); producing.Wait() })
		defer stopProducing()

		for round, end := 0, time.Now().Add(brokertest.TimeLimit(t)); round < 3 || time.Now().Before(end); round++ {
			w.AwaitInSync()
			time.Sleep(time.Second + rand.N(time.Second))
			l.Nodes[round%3].Kill(t)
			w.AwaitProgress()
			l.StartAll()
		}
		stopProducing()
		small := func(n *brokertest.Node) bool { return topicBytes(n, topic) < int64(sent)*4+1<<17 }
		for _, n := range l.Nodes {
			l.Await("the replica is compressed", func() bool { return small(n) })
		}

		w.AwaitInSync()
		wiped := l.Nodes[0]
		wiped.Kill(t)
		wiped.Wipe(t)
		l.StartAll()
		wiped.AwaitPartition(t, topic, 0, func(p brokertest.Partition) bool { return len(p.ISR) == 3 })
		if !small(wiped) {
			t.Errorf("the new replica takes %d bytes for %d records", topicBytes(wiped, topic), sent)
		}

		consumer := w.Client(kgo.ConsumeTopics(topic.Name))
		for read := 0; read < sent; {
			fetches := consumer.PollFetches(t.Context())
			l.Check(fetches.Err())
			for _, r := range fetches.Records() {
				if string(r.Value) != orderValue(read) {
					t.Fatalf("record %d of %d is %.40s", read, sent, r.Value)
				}
				read++
			}
		}
		t.Logf("%d records take %d bytes", sent, topicBytes(wiped, topic))
		w.Verify()
	})
}

func TestN62OlderReleaseLeavesCompressedSegmentsAlone(t *testing.T) {
	released := programIn(t, "MILLRACE_TEST_OLDER")
	b := brokertest.Start(t, nil)
	topic := b.NewTopic(t, 1, map[string]string{brokertest.CompressAfter: "0", "retention.ms": "-1"})
	c := brokertest.Dial(t, b.Addr)
	for i := range int64(20) {
		c.MustProduce(topic, 0, brokertest.LogBatch(brokertest.None, 100*i))
	}
	brokertest.Eventually(t, "the log is compressed", func() bool { return topicBytes(&brokertest.Node{Broker: b}, topic) < 70_000 })
	b.Kill(t)

	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	out, err := exec.CommandContext(ctx, released, "serve", "--data-dir", b.DataDir, "--listen", b.Addr, "--set", "millrace.admin.listen=").
		CombinedOutput()
	if err == nil || !strings.Contains(string(out), "install the release that wrote it") {
		t.Errorf("the earlier release ends with %v:\n%s", err, out)
	}

	b.Restart(t)
	brokertest.Want(t, "records", len(brokertest.Dial(t, b.Addr).Records(topic, 0, 0)), 2000)
}
