//go:build sim

package scenario

import (
	"crypto/rand"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"millrace/engine/model"
	"millrace/engine/tierformat"
	"millrace/objstore"
	"millrace/objstore/objstoretest"
	bt "millrace/test/brokertest"
	"millrace/test/checker"
)

// packedTopic is a tiered partition whose replicas keep their appends packed for longer than a script takes.
type packedTopic struct {
	bt.Topic
	s    *simulation
	sent []bt.Record
}

func (s *simulation) newPackedTopic(configs ...string) *packedTopic {
	s.census.Store = s.bucket.Store
	all := pairs(append([]string{"remote.storage.enable=true", compressAfter + "=3600000"}, configs...))
	return &packedTopic{Topic: s.NewTopic(s.T, all, idsOf(s.Nodes)), s: s}
}

// send writes batches of log lines with distinct keys, and returns their size.
func (p *packedTopic) send(codec int16, batches int) (bytes int64) {
	conn := bt.Dial(p.s.T, p.s.Nodes[0].Addr)
	defer conn.NetConn.Close()
	for range batches {
		records := bt.LogBatch(codec, int64(len(p.sent))).Records
		for i := range records {
			records[i].Timestamp = bt.Now()
		}
		batch := bt.NewBatch(records...).Compressed(codec)
		conn.MustProduce(p.Topic, 0, batch)
		p.sent = append(p.sent, records...)
		bytes += int64(len(batch.Encode()))
	}
	return bytes
}

func (p *packedTopic) awaitUpload(n *bt.Node) {
	const latestTiered = -5
	conn := bt.Dial(p.s.T, n.Addr)
	defer conn.NetConn.Close()
	p.s.Await("all records are uploaded", func() bool {
		end := conn.ListOffsetV(11, p.Topic, 0, -1).Offset
		return end > 0 && conn.ListOffsetV(11, p.Topic, 0, latestTiered).Offset == end-1
	})
}

// objects returns the names and the total size of the partition's objects.
func (p *packedTopic) objects() (names []string, bytes int64) {
	for _, o := range p.s.bucket.Objects(p.s.T, tierformat.TopicPrefix(p.ID)) {
		names = append(names, o.Name)
		bytes += o.Size
	}
	return names, bytes
}

// inStore counts the packed and the unpacked appends of all objects, and their records.
func (p *packedTopic) inStore() string {
	var packed, unpacked, records int
	for _, a := range p.s.census.InStore(model.ShardID{Topic: p.ID}) {
		records += int(a.Header.RecordCount)
		if a.Header.Packed() {
			packed++
		} else if a.Header.RecordCount > 0 {
			unpacked++
		}
	}
	return fmt.Sprintf("%d packed, %d unpacked, %d records", packed, unpacked, records)
}

func TestO88UploadUnpacksWhereThatSavesAFifth(t *testing.T) {
	simulate(t, nodes(1), func(s *simulation) {
		s.addBucket()
		s.StartAlone()
		n := s.Nodes[0]
		conn := bt.Dial(s.T, n.Addr)
		for _, codec := range []int16{bt.Gzip, bt.Snappy, bt.LZ4, bt.Zstd} {
			p := s.newPackedTopic("segment.ms=1000")
			sent := p.send(codec, 20)
			p.awaitUpload(n)
			bt.Want(s.T, "the store", p.inStore(), "0 packed, 20 unpacked, 2000 records")
			if _, bytes := p.objects(); bytes > sent*4/5 {
				s.T.Errorf("codec %d: the objects take %d bytes for batches of %d", codec, bytes, sent)
			}
			s.compareForms()

			bt.Want(s.T, "the change", conn.AlterTopic(p.Name, bt.Change("local.retention.ms", 0, new("1000"))), bt.ErrNone)
			s.Await("the records are evicted", func() bool { return conn.ListOffsetV(11, p.Topic, 0, checker.EarliestLocal).Offset == 2000 })
			var got []bt.Record
			s.Await("they come back", func() bool {
				records, _, err := bt.Delivered(conn.Fetch(p.Topic, 0, int64(len(got))), int64(len(got)))
				s.Check(err)
				got = append(got, records...)
				return len(got) == len(p.sent)
			})
			same := func(a, b bt.Record) bool { return string(a.Key) == string(b.Key) && string(a.Value) == string(b.Value) }
			bt.Want(s.T, "whether they are those that were sent", slices.EqualFunc(got, p.sent, same), true)
		}

		declined := s.newPackedTopic(compressAfter + "=-1")
		declined.send(bt.LZ4, 20)
		declined.awaitUpload(n)
		bt.Want(s.T, "the store of a topic that is not compressed at rest", declined.inStore(), "20 packed, 0 unpacked, 2000 records")

		random := s.newPackedTopic()
		for range 5 {
			value := make([]byte, 20_000)
			rand.Read(value)
			conn.MustProduce(random.Topic, 0, bt.NewBatch(keyed("key", value)).Compressed(bt.Snappy))
		}
		random.awaitUpload(n)
		bt.Want(s.T, "the store of random values", random.inStore(), "5 packed, 0 unpacked, 5 records")
	})
}

func TestO88ObjectIsFullByTheBytesOfTheLogAndAStopDoesNotUnpack(t *testing.T) {
	simulate(t, nodes(1), func(s *simulation) {
		s.useBucket()
		s.Set("millrace.tier.upload.interval.ms", "60000")
		s.Set("millrace.memory.bytes.max", fmt.Sprint(64<<20)) // An object has 4 MiB.
		s.StartAlone()
		n := s.Nodes[0]
		p := s.newPackedTopic()
		p.send(bt.Snappy, 1)
		p.awaitUpload(n)

		p.send(bt.Snappy, 500) // 7 MB when unpacked
		time.Sleep(time.Minute)
		p.awaitUpload(n)
		names, _ := p.objects()
		bt.Want(s.T, "the objects", len(names), 2)

		p.send(bt.Snappy, 3)
		n.Stop(s.T)
		bt.Want(s.T, "the store", p.inStore(), "3 packed, 501 unpacked, 50400 records")
	})
}

func TestO89UncommittedUploadInAnotherFormIsNoDivergence(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		s.addBucket()
		s.StartAll()
		p := s.newPackedTopic()
		s.bucket.SetFault(objstoretest.Only(objstoretest.LoseReply(), objstore.OpPut))
		p.send(bt.LZ4, 1)
		s.Await("the object is in the store", func() bool { return p.inStore() == "0 packed, 1 unpacked, 100 records" })

		s.kill(s.Nodes[0])
		s.bucket.SetFault()
		state := s.Nodes[1].AwaitPartition(s.T, p.Topic, 0, func(p bt.Partition) bool { return p.Leader > 1 })
		p.awaitUpload(s.Node(state.Leader))
	})
}

func TestO90ChainInAnotherFormIsRenewedOnlyForRemovedRecords(t *testing.T) {
	simulate(t, nodes(1), func(s *simulation) {
		s.addBucket()
		s.StartAlone()
		n := s.Nodes[0]
		compacted := []string{"cleanup.policy=compact", "segment.ms=1000", "min.cleanable.dirty.ratio=0"}
		prompt, lax := s.newPackedTopic(append(compacted, "max.compaction.lag.ms=1000")...), s.newPackedTopic(compacted...)
		uploads := func(do func()) int {
			before := n.Metric(s.T, "millrace_tier_uploaded_objects_total")
			do()
			time.Sleep(20 * time.Second)
			return int(n.Metric(s.T, "millrace_tier_uploaded_objects_total") - before)
		}
		for _, p := range []*packedTopic{prompt, lax} {
			p.send(bt.Snappy, 100) // more than a megabyte when unpacked
			p.awaitUpload(n)
		}
		time.Sleep(20 * time.Second)
		n.Stop(s.T)
		n.Restart(s.T)
		time.Sleep(20 * time.Second)
		bt.Want(s.T, "the uploads after a restart", int(n.Metric(s.T, "millrace_tier_uploaded_objects_total")), 0)

		// The second record has the segment of the first rolled.
		supersede := func(p *packedTopic) {
			for _, key := range []string{"key 5000", "new"} {
				bt.Dial(s.T, n.Addr).MustProduce(p.Topic, 0, bt.NewBatch(keyed(key, []byte(strings.Repeat("v", 2000)))).Compressed(bt.Snappy))
				time.Sleep(10 * time.Second)
			}
		}
		bt.Want(s.T, "the uploads of two records that supersede one of many", uploads(func() { supersede(lax) }), 2)
		supersede(prompt)
		s.Await("the store loses the old value", func() bool { return strings.HasSuffix(prompt.inStore(), " 10001 records") })
	})
}
