package storage

import (
	"crypto/rand"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	bt "millrace/test/brokertest"
)

func TestAutoKeepsWhatCompressesWell(t *testing.T) {
	t.Parallel()
	b := bt.Start(t, map[string]string{bt.KeepCompressed: "Auto", "log.retention.ms": "-1"})
	c := bt.Dial(t, b.Addr)
	f := func(name, codecs string, configs map[string]string) bt.Topic {
		t.Helper()
		topic := b.CreateTopic(t, name, 1, configs)
		for codec := bt.None; codec <= bt.Zstd; codec++ {
			bt.WantRoundTrip(t, c, topic, name, bt.LogBatch(codec, 100*int64(codec)))
		}
		bt.Want(t, name, fetchedCodecs(c, topic), codecs)
		return topic
	}
	f("compacted", "00000", map[string]string{"cleanup.policy": "compact,delete"})
	f("claims", "00000", map[string]string{"mqtt.topics": "plant/#"})
	f("mqtt", "00000", nil)
	f("never", "00000", map[string]string{bt.KeepCompressed: "FALSE"})
	f("uncompressed", "00000", map[string]string{"compression.type": "uncompressed"})
	f("always", "01234", map[string]string{"cleanup.policy": "compact", bt.KeepCompressed: "TRUE"})
	topic := f("logs", "01234", nil)

	noise := make([]byte, 2000)
	rand.Read(noise)
	bt.WantRoundTrip(t, c, topic, "a twentieth is saved", bt.BatchOf(string(noise)+strings.Repeat("x", 130)).Compressed(bt.LZ4))
	bt.WantRoundTrip(t, c, topic, "a fifth is saved", bt.BatchOf(string(noise)+strings.Repeat("x", 500)).Compressed(bt.LZ4))
	unusual, plain := bt.LogBatch(bt.Gzip, 0), bt.LogBatch(0, 0).EncodeRecords()
	unusual.Payload = slices.Concat(bt.Compress(bt.Gzip, plain[:99]), bt.Compress(bt.Gzip, plain[99:]))
	bt.WantRoundTrip(t, c, topic, "two streams", unusual)
	bt.Want(t, "codecs", fetchedCodecs(c, topic), "01234030")

	at := " --timeout 60s --broker " + b.Addr
	commandPrints(t, "topic describe logs"+at, "!config set")
	commandPrints(t, "topic describe compacted"+at, "!config set") // The advice is for auto, which leaves it alone.
	commandPrints(t, "config set topic logs "+bt.KeepCompressed+"=sometimes"+at, "expected true, false or auto")
}

// A fetch compresses with the topic's codec anyway, so only the size on disk tells.
func TestAutoStoresInTheCodecThatTheTopicNames(t *testing.T) {
	t.Parallel()
	b := bt.Start(t, map[string]string{bt.KeepCompressed: "auto", "log.retention.ms": "-1"})
	c := bt.Dial(t, b.Addr)
	bytesWith := func(keep, policy string) int64 {
		topic := b.NewTopic(t, 1, map[string]string{bt.KeepCompressed: keep, "compression.type": "zstd", "cleanup.policy": policy})
		for codec := bt.None; codec <= bt.Zstd; codec++ {
			bt.WantRoundTrip(t, c, topic, keep, bt.LogBatch(codec, 100*int64(codec)))
		}
		request := &kmsg.DescribeLogDirsRequest{Topics: []kmsg.DescribeLogDirsRequestTopic{{Topic: topic.Name, Partitions: []int32{0}}}}
		return c.Request(request, 4).(*kmsg.DescribeLogDirsResponse).Dirs[0].Topics[0].Partitions[0].Size
	}
	want := bytesWith("true", "delete")
	bt.Want(t, "zstd halves the records", 2*want < bytesWith("false", "delete"), true)
	bt.Want(t, "bytes", bytesWith("auto", "delete"), want)
	bt.Want(t, "bytes of a compacted topic", bytesWith("auto", "compact"), want)
}
