package mirror

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	bt "millrace/test/brokertest"
)

const (
	// logLines take about 6 MB decoded, and less than a tenth of that with zstd.
	logLines     = 6000
	smallLimit   = "retention.bytes=2000000"
	smallSegment = "segment.bytes=1048576"
	eagerDeletes = "log.retention.check.interval.ms=20"
	keepPlain    = bt.CompressAfter + "=-1" // Compressed at rest, logLines would fit smallLimit.
)

func (s *side) produceLogLines(name string) {
	s.t.Helper()
	client := s.newClient(kgo.ProducerBatchCompression(kgo.ZstdCompression()), kgo.ProducerBatchMaxBytes(256<<10))
	defer client.Close()
	var records []*kgo.Record
	for i := range logLines {
		records = append(records, &kgo.Record{Topic: name, Value: fmt.Append(nil, i, strings.Repeat(" GET /index", 90))})
	}
	must(s.t, client.ProduceSync(s.ctx(), records...).FirstErr())
}

func (s *side) size(name string) (bytes int64) {
	s.t.Helper()
	dirs, err := s.admin.DescribeAllLogDirs(s.ctx(), kadm.TopicsSet{name: {0: {}}})
	must(s.t, err)
	for _, of := range dirs {
		bytes = max(bytes, of.Size())
	}
	return bytes
}

// awaitRetention waits until retention has checked all topics, which it detects with two canary topics in a row.
func (s *side) awaitRetention() {
	s.t.Helper()
	for range 2 {
		canary := bt.FreshName("canary")
		s.create(canary, 1, "retention.ms=1")
		s.produce(canary, 0, "old")
		await(s.t, "retention", func() error { return equal(len(s.read(canary, 0, false)), 0) })
	}
}

func TestX31BatchesStayCompressed(t *testing.T) {
	parallel(t)
	p := newPair(newSource(t, 1), 1, eagerDeletes)
	name, decoded := p.topic("t", 1, smallLimit, smallSegment), p.topic("u", 1)
	p.src.produceLogLines(name)
	p.start()
	p.caughtUp(name, decoded)
	must(t, p.dst.setConfig(decoded, "compression.type", "uncompressed"))
	p.src.produceLogLines(decoded)
	p.want(0, "the mirror has ended", "promote", "--all")
	p.dst.produceLogLines(name)
	p.dst.awaitRetention()
	must(t, equal(len(p.dst.read(name, 0, false)), 2*logLines), equal(p.dst.config(name, "retention.bytes"), "2000000"))
	must(t, equal(p.dst.config(name, "compression.type"), "producer"), equal(p.dst.size(name) < 1<<20, true))
	must(t, equal(p.dst.config(decoded, "compression.type"), "uncompressed"), equal(p.dst.size(decoded) > 5<<20, true))
}

// The broker's setting makes the copy as the mirror of 0.3.0 did.
func TestX32X41PromotionOfADecodedCopyDeletesNothing(t *testing.T) {
	parallel(t)
	p := newPair(newSource(t, 1), 1, eagerDeletes, keepPlain, "compression.type=uncompressed")
	checked, forced := p.topic("t", 1, smallLimit, smallSegment), p.topic("u", 1, smallLimit, smallSegment)
	p.src.produceLogLines(checked)
	p.src.produceLogLines(forced)
	started := p.start()
	p.caughtUp(checked, forced)
	dryRun := p.want(0, "would promote", "promote", checked, "--dry-run")
	must(t, equal(p.dst.config(checked, "retention.bytes"), "2000000"))
	outputs := []string{dryRun, p.want(0, "promoted", "promote", checked), p.want(0, "promoted", "promote", forced, "--force")}
	must(t, equal(p.dst.own(checked), p.src.own(checked)), p.dst.declare(checked, smallLimit, smallSegment))
	p.dst.awaitRetention()
	must(t, equal(len(p.dst.read(checked, 0, false)), logLines), equal(len(p.dst.read(forced, 0, false)), logLines))
	must(t, equal(strings.Contains(started, "several times the space"), true))
	for _, out := range outputs {
		must(t, equal(strings.Contains(out, "raises retention.bytes from 2000000 to "), true))
	}

	p.dst.cli("altered", strings.Fields(regexp.MustCompile("`millrace (.*)` lowers it").FindStringSubmatch(outputs[1])[1])...)
	await(t, "retention applies", func() error { return equal(len(p.dst.read(checked, 0, false)) < logLines, true) })
}

func TestX32StoppedTopicGetsItsLimitToo(t *testing.T) {
	parallel(t)
	p := newPair(newSource(t, 1), 1, eagerDeletes, keepPlain, "compression.type=uncompressed")
	name := p.topic("t", 1, smallLimit, smallSegment)
	p.src.produceLogLines(name)
	p.start()
	p.caughtUp(name)
	_, err := p.src.admin.DeleteTopic(p.src.ctx(), name)
	must(t, err)
	p.awaitStates("stopped")
	p.want(0, "raises retention.bytes", "promote", name, "--force")
	p.dst.awaitRetention()
	must(t, equal(len(p.dst.read(name, 0, false)), logLines))
}

func TestX33StartComparesSizeAndFreeSpace(t *testing.T) {
	ownSource(t)
	src, x := proxiedSource(t)
	p := newPair(src, 1)
	name := p.topic("t", 1)
	p.src.produce(name, 0, strings.Repeat("v", 123_456))
	size := binary.BigEndian.AppendUint64(nil, uint64(p.src.size(name)))
	if out := p.start(); !strings.Contains(out, "what is left to copy takes") || strings.Contains(out, "NOT ENOUGH") {
		t.Fatalf("with room: %s", out)
	}
	x.onResponse.Store(new(func(frame []byte) {
		if i := bytes.Index(frame, size); i >= 0 {
			binary.BigEndian.PutUint64(frame[i:], 5e17)
		}
	}))
	p.want(0, `takes 500.0 PB.*NOT ENOUGH free space on node 1: .* 500.0 PB more, and \S+ .B are free`, "start", p.src.addrs[0])
}

func TestX34PromotionNamesDefaultsThatRefuseOrDelete(t *testing.T) {
	ownSource(t)
	src := newMillrace(t, 1, "log.message.timestamp.after.max.ms=9223372036854775807", "offsets.retention.minutes=50000",
		"transaction.max.timeout.ms=3600000", "log.retention.hours=-1", "group.max.session.timeout.ms=60000")
	p := newPair(src, 1, "unclean.leader.election.enable=true")
	p.topic("t", 1)
	p.start()
	notes := "message.timestamp.after.max.ms is 3600000 here and 9223372036854775807 on the source, so .* refused" +
		".*unclean.leader.election.enable is true here.*retention.ms is 604800000 here.*offsets.retention.minutes is 10080 here and 50000" +
		".*transaction.max.timeout.ms is 900000 here"
	p.want(0, notes+".*would promote", "promote", "--all", "--dry-run")
	must(t, equal(strings.Count(p.want(0, notes, "promote", "--all"), "note: "), 5))
}
