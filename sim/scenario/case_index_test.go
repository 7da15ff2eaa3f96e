//go:build sim

package scenario

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"millrace/diskio/disktest"
	"millrace/engine/model"
	"millrace/engine/ondisk"
	bt "millrace/test/brokertest"
)

// A read that has no index entry, or a wrong one, still finds its records by scanning.

func TestAppendsOfOneWriteAreIndexedLikeSingleOnes(t *testing.T) {
	const appends, bytes = 40, 20_000
	exactly(t, 1, func(e *exact) {
		e.begin("millrace.cache.bytes=0")
		single, together := e.newTopic(1), e.newTopic(1)
		entries := func(write func()) float64 {
			return e.increases(e.node, func() {
				write()
				time.Sleep(2 * time.Minute) // A checkpoint stores the entries.
			}, "millrace_engine_index_entries_total")[0]
		}
		want := entries(func() { e.fill(single, 0, appends, bytes) })
		e.between("the entries of single appends", want, appends*bytes/ondisk.IndexStride/2, appends)
		e.sees("those of appends that share a write", fmt.Sprint(want), entries(func() {
			var parts []bt.Part
			for offset := range int64(appends) {
				parts = append(parts, bt.Part{Records: numbered(offset, bytes).Encode()})
			}
			time.AfterFunc(atOnce, e.hold(disktest.KindWrite, ".msg"))
			e.conn.ProduceParts(12, -1, together, parts...)
		}))
	})
}

// An operator may put back a segment from a copy that has the same offsets at other positions.
func TestIndexThatContradictsItsSegmentIsRebuilt(t *testing.T) {
	exactly(t, 1, func(e *exact) {
		e.troubled = true
		e.begin("millrace.cache.bytes=0")
		topic := e.newTopic(1)
		e.fill(topic, 0, 1, 10)
		e.node.Stop(e.T)
		before, path := e.node.Disk().Crash(disktest.CrashKeep), segmentsOf(e.node)[0]
		write := func(first, second int) {
			e.begin()
			e.fill(topic, 0, 10, first)
			e.fill(topic, 0, 10, second)
			e.node.Stop(e.T)
		}
		write(30_000, 20_000)
		other := e.contentOf(e.node, path)
		e.node.SetDisk(before)
		write(20_000, 30_000)
		file, err := e.node.Disk().Open(path)
		e.Check(err)
		_, err = file.WriteAt(other, 0)
		e.Check(errors.Join(err, file.Close()))
		e.begin()
		e.counted("reading", e.node, counts{"engine_index_rebuilds_total": 1, "damage_found_total": 0}, func() {
			for offset := int64(15); offset >= 0; offset -= 5 {
				e.between("the records", float64(e.numberedIn(e.conn.Fetch(topic, 0, offset), offset)), 1, 21)
			}
		})
		e.complains("segment index is wrong")
	})
}

// Where a reader has ended is only a hint, and says nothing against the index.
func TestDamagedHeaderWhereAReaderHasEndedSparesTheIndex(t *testing.T) {
	exactly(t, 1, func(e *exact) {
		e.troubled = true
		e.begin("millrace.cache.bytes=0")
		topic := e.newTopic(1)
		e.fill(topic, 0, 2, 100)
		e.conn.Fetch(topic, 0, 0)
		e.fill(topic, 0, 2, 100)
		time.Sleep(time.Minute) // A checkpoint makes the records old.
		a := appendsOf(e.node, model.ShardID{Topic: topic.ID})[2]
		e.flipBitAt(e.node, a.path, a.From+inHeader)
		e.counted("the next Fetch", e.node, counts{"engine_index_rebuilds_total": 0, "damage_found_total": 1}, func() {
			bt.WantOneOf(e.T, "its code", e.conn.Fetch(topic, 0, 2).ErrorCode, bt.ErrCorruptMessage, bt.ErrKafkaStorage)
		})
		e.sees("whether the index is blamed", "false", strings.Contains(e.node.Log(), "segment index is wrong"))
	})
}

// Each start moves the index store's WAL into a table, which only the last record of the manifest names.
func TestK05CorruptManifestForgetsNoAbortAndNoProducer(t *testing.T) {
	exactly(t, 1, func(e *exact) {
		e.troubled = true
		e.begin()
		topic := e.newTopic(1)
		transact := func(commit bool) {
			x := e.conn.NewTransactor(topic)
			e.sees("a transaction", "0 0", x.Produce(12, "v"), x.End(5, commit))
			time.Sleep(time.Second) // The marker is written.
		}
		batch := bt.Part{Records: bt.NewBatch(bt.Values(bt.Now(), "once")...).Idempotent(1<<40, 0, 0).Encode()}
		e.conn.ProduceParts(12, -1, topic, batch)
		transact(false)
		e.node.Stop(e.T)
		e.begin()
		transact(true)
		e.node.Stop(e.T)

		path := indexManifestOf(e.node)
		file, err := e.node.Disk().Open(path)
		e.Check(err)
		_, err = file.WriteAt([]byte("rot"), int64(len(e.contentOf(e.node, path))-3))
		e.Check(errors.Join(err, file.Close()))
		e.begin()
		e.conn.ProduceParts(12, -1, topic, batch)
		records, next, err := bt.Delivered(e.conn.FetchParts(bt.CommittedFetch(topic, bt.FetchFrom{}))[0], 0)
		e.Check(err)
		e.sees("the committed records and the next offset", "2 5", len(records), next)
		e.complains("index store cannot be opened")
	})
}
