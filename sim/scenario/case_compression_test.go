//go:build sim

package scenario

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"millrace/diskio/disktest"
	"millrace/engine"
	"millrace/engine/indexstore"
	"millrace/engine/model"
	"millrace/engine/ondisk"
	bt "millrace/test/brokertest"
)

// smallChunks makes a chunk hold two appends of the usual size.
func smallChunks(o *engine.Options) { o.ChunkBytes = 1 << 10 }

// onDemand leaves the records of a shard plain until compress is called.
func onDemand(c *engine.ShardConfig) {
	c.SegmentBytes = 1 << 30
	c.CompressAfter = 1000 * time.Hour
}

// compress has all records compressed, if the plain ones fill a chunk.
func (sh *shard) compress() {
	sh.CompressSoon(sh.State().LogEnd)
	time.Sleep(time.Second)
}

// grow appends durable batches of one record.
func (sh *shard) grow(appends int) {
	for range appends {
		sh.append(batchOf(1).durable())
	}
}

// shape describes the segments that have records: c is compressed, and p plain.
func (sh *shard) shape() string {
	var parts []string
	for _, s := range sh.Reader().Segments() {
		if s.End > s.Base {
			parts = append(parts, fmt.Sprintf("%c%d-%d", map[bool]rune{true: 'c', false: 'p'}[s.Compressed], s.Base, s.End-1))
		}
	}
	return strings.Join(parts, " ")
}

// epochs verifies the log in reads of any size, and returns the leader epoch of each append with records as a digit.
func (sh *shard) epochs() (digits string) {
	sh.b.T.Helper()
	var lease engine.Stored
	defer lease.Release()
	for at := sh.State().LogStart; at < sh.State().LogEnd; at = lease.Next() {
		sh.b.Check(sh.Reader().ReadStored(&lease, at, math.MaxInt64, 1<<20))
		var h model.AppendHeader
		for rest := lease.Bytes(); len(rest) > 0; rest = rest[h.Length:] {
			if sh.b.Check(h.Verify(rest, sh.Identity())); h.RecordCount > 0 {
				digits += fmt.Sprint(h.LeaderEpoch)
			}
		}
	}
	return digits
}

// becomeFollower drops a compressed log, begins it again as a follower, and returns its chunks.
func (sh *shard) becomeFollower() (chunks [][]byte) {
	var lease engine.Stored
	for at := int64(0); at < sh.State().LogEnd; at = lease.Next() {
		sh.b.Check(sh.Reader().ReadForReplica(&lease, at, math.MaxInt64, 1))
		chunks = append(chunks, bytes.Clone(lease.Bytes()))
	}
	lease.Release()

	sh.b.Check(sh.b.store.DropShards(sh.ID()))
	sh.reopen()
	sh.Follow(0)
	return chunks
}

func TestStoreKeepsOneWholeCopyWhenCompressionLosesPower(t *testing.T) {
	const appends = 4
	onStore(t, func(b *bare) {
		b.runFor(10 * time.Hour)
		// attempt reports whether the power has lasted. All rounds but the first extend a file.
		attempt := func(rounds int, step int64, mode disktest.CrashMode, damage ...func(*bt.Node)) (finished bool) {
			what := fmt.Sprintf("round %d, step %d, %v, %d losses", rounds, step, mode, len(damage))
			sh := b.newShard(onDemand)
			sh.Lead(0, engine.Unreplicated)
			for range rounds - 1 {
				sh.grow(appends)
				sh.compress()
			}
			sh.grow(appends - 1)
			b.awaitCheckpoint() // It lies in the segment that is about to go.
			sh.grow(1)
			b.node.Disk().CutAfter(step)
			sh.compress()
			finished = !b.node.Disk().IsCut()

			b.crash(mode, append(damage, func(*bt.Node) { b.log.Reset() })...)
			sh.reopen()
			b.sees(what+": the appends and the damage", strings.Repeat("0", rounds*appends)+" []", sh.epochs(), sh.Damage())
			if damage == nil {
				b.sees(what+": the complaints", "[]", complaintLine.FindAllString(b.log.String(), -1))
				b.sees(what+": the files", fmt.Sprint(len(sh.Reader().Segments())), len(segmentsOfTopic(b.node, sh.ID().Topic)))
			}

			sh.Lead(1, engine.Unreplicated)
			sh.grow(appends)
			sh.compress()
			b.sees(what+": whether a segment stays plain", "false", strings.Contains(sh.shape(), "p"))
			b.sees(what+": the appends in the end", strings.Repeat("0", rounds*appends)+strings.Repeat("1", appends), sh.epochs())
			b.Check(b.store.DropShards(sh.ID()))
			return finished
		}

		for _, rounds := range []int{1, 3} {
			for step, finished := int64(0), false; !finished && !b.T.Failed(); step++ {
				attempt(rounds, step, bt.Pick(disktest.CrashModes()...), b.loseIndexStore)
				attempt(rounds, step, disktest.CrashKeep)
				finished = attempt(rounds, step, disktest.CrashDrop)
			}
		}
	}, smallChunks)
}

// Only an unclean election truncates what is committed.
func TestStoreTruncatesInsideAChunk(t *testing.T) {
	onStore(t, func(b *bare) {
		for cut := 1; cut < 6; cut++ {
			sh, what := b.newShard(onDemand), fmt.Sprint("a cut at ", cut)
			sh.Lead(0, engine.Unreplicated)
			sh.grow(6)
			sh.compress()
			b.sees(what+": the segments before", "c0-5", sh.shape())

			sh.Follow(1)
			b.Check(sh.Truncate(int64(cut)))
			sh.Lead(2, engine.Unreplicated)
			sh.grow(4)
			want := strings.Repeat("0", cut) + "2222"
			b.sees(what+": the appends", want, sh.epochs())

			sh.compress()
			b.sees(what+": the compressed appends", want, sh.epochs())
			b.crash(disktest.CrashDrop, b.loseIndexStore)
			sh.reopen()
			b.sees(what+": the appends without the index store", want, sh.epochs())
		}
	}, smallChunks)
}

// Compaction may have removed the first chunk at the leader.
func TestStoreContinuesBehindTheChunksOfItsLeader(t *testing.T) {
	onStore(t, func(b *bare) {
		for skipped, shape := range []string{"c0-5 p6-6", "p0-3 c4-5 p6-6"} {
			sh, what := b.newShard(onDemand), fmt.Sprint("without ", skipped, " chunks")
			sh.Lead(0, engine.Unreplicated)
			sh.grow(6)
			sh.compress()
			b.crash(disktest.CrashKeep) // Nothing is compressed from here on.
			sh.reopen()

			for _, chunk := range sh.becomeFollower()[skipped:] {
				b.Check(sh.AppendChunks(chunk))
			}
			sh.Lead(1, engine.Unreplicated)
			sh.grow(1)
			want := strings.Repeat("0", 6-2*skipped) + "1 " + shape
			b.sees(what+": the log", want, sh.epochs(), sh.shape())
			b.crash(disktest.CrashDrop, b.loseIndexStore)
			sh.reopen()
			b.sees(what+": the log without the index store", want, sh.epochs(), sh.shape())
		}
	}, smallChunks)
}

func TestStoreResumesAtChunksThatFollowAnEarlyRoll(t *testing.T) {
	onStore(t, func(b *bare) {
		sh := b.newShard(onDemand)
		sh.grow(6)
		sh.compress()
		chunks := sh.becomeFollower()

		b.Check(sh.AppendChunks(slices.Concat(chunks[:2]...)))
		b.Check(sh.Truncate(2)) // It leaves an empty segment, as an early roll does.
		b.awaitCheckpoint()
		b.Check(sh.AppendChunks(slices.Concat(chunks[1:]...)))

		for range 2 {
			b.crash(disktest.CrashKeep, func(*bt.Node) { b.log.Reset() })
			sh.reopen()
			b.sees("the appends and the complaints", "000000 []", sh.epochs(), complaintLine.FindAllString(b.log.String(), -1))
		}
	}, smallChunks)
}

// A damaged chunk reads as zeros. A replica that took those for padding would claim to have lost nothing.
func TestStoreReportsADamagedChunkAtTheEndOfItsLog(t *testing.T) {
	onStore(t, func(b *bare) {
		sh := b.newShard(onDemand)
		sh.grow(6)
		sh.compress()
		b.Check(sh.AppendChunks(slices.Concat(sh.becomeFollower()...)))

		last := sh.appends()[5]
		b.Check(b.node.Disk().Corrupt(last.path, last.To-1, 1))
		b.crash(disktest.CrashKeep)
		sh.reopen()
		b.sees("the log end, and the findings of the start", "4 1", sh.State().LogEnd, len(b.store.RecoveryFindings()))
	}, smallChunks)
}

func TestStoreLosesOnlyTheDamagedChunkWhenItRebuildsItsIndex(t *testing.T) {
	onStore(t, func(b *bare) {
		for _, offset := range []int{0, 2, 4} {
			sh := b.newShard(onDemand)
			sh.grow(6)
			sh.compress()
			sh.grow(1)

			a := sh.appends()[offset]
			b.Check(b.node.Disk().Corrupt(a.path, bt.Pick(a.From, a.To-1), 1))
			b.crash(disktest.CrashDrop, b.loseIndexStore)
			sh.reopen()
			b.Check(sh.Reader().VerifyAll())
			d, _ := sh.DamageFrom(0)
			b.sees("the log end and the damage", fmt.Sprint(7, offset, offset+2), sh.State().LogEnd, d.Base, d.End)
			b.Check(b.store.DropShards(sh.ID()))
		}
	}, smallChunks)
}

// The last page has the footer, without which the chunks are found by their headers.
func TestStoreLosesOnlyTheChunksOfABadSector(t *testing.T) {
	const appends = 200
	onStore(t, func(b *bare) {
		for page, size := int64(0), int64(1); page < size; page += pageBytes {
			sh, what := b.newShard(onDemand), fmt.Sprint("the page at ", page)
			sh.grow(appends)
			sh.compress()
			all := sh.appends()
			size = int64(b.sizeOf(all[0].path))
			b.coolDown()
			sh.reopen()
			b.Check(b.node.Disk().BreakSector(all[0].path, page))

			var lease engine.Stored
			b.Check(sh.Reader().VerifyAll())
			for _, a := range all {
				hit := a.From < page+pageBytes && page < a.To
				d, damaged := sh.DamageAt(a.Base)
				b.sees(fmt.Sprintf("%s: whether offset %d is unreadable", what, a.Base), fmt.Sprint(hit), damaged && d.Unreadable)
				if !hit {
					b.wantError(what, sh.Reader().ReadStored(&lease, a.Base, a.End, 1), nil)
				}
			}
			lease.Release()
			b.Check(b.store.DropShards(sh.ID()))
		}
	}, smallChunks)
}

func TestStoreFindsAnExtensionThatAnOldIndexStoreLacks(t *testing.T) {
	onStore(t, func(b *bare) {
		sh := b.newShard(onDemand, func(c *engine.ShardConfig) { c.SegmentBytes = 1 << 20 })
		sh.Lead(0, engine.Unreplicated)
		sh.grow(4)
		sh.compress()
		sh.grow(4)

		var old *disktest.Disk
		compressed := sh.appends()[0].path
		b.node.BeforeDiskOperation = func(k disktest.Kind, path string) {
			if k == disktest.KindWrite && path == compressed && old == nil {
				old = b.node.Disk().Crash(disktest.CrashKeep)
			}
		}
		sh.compress()
		b.node.BeforeDiskOperation = nil

		b.crash(disktest.CrashKeep, func(n *bt.Node) {
			dir := filepath.Join(n.DataDir, indexstore.DirName)
			b.Check(errors.Join(n.Disk().RemoveAll(dir), n.Disk().MkdirAll(dir)))
			for _, name := range old.Names(dir) {
				path := filepath.Join(dir, name)
				b.Check(ondisk.ReplaceFile(n.Disk(), path, old.OnDevice(path), true))
			}
		})
		sh.reopen()
		b.sees("the log and its damage", "c0-7 00000000 []", sh.shape(), sh.epochs(), sh.Damage())
	}, smallChunks)
}

// A damaged chunk is repaired as a whole, which needs a replica that has all of it.
func TestStoreCompressesOnlyCommittedRecords(t *testing.T) {
	onStore(t, func(b *bare) {
		sh := b.newShard(oneSegment, func(c *engine.ShardConfig) { c.CompressAfter = 0 })
		sh.Lead(0, 5)
		sh.fill(1, 1, 1, 1, 1, 1)
		time.Sleep(time.Minute)
		b.sees("the segments while one record is not committed", "p0-5", sh.shape())

		sh.SetReplicatedEnd(6)
		time.Sleep(time.Second)
		b.sees("the segments afterwards", "c0-5", sh.shape())
	}, smallChunks)
}

func TestStoreCompressesABurstBeforeItDeletesBySize(t *testing.T) {
	const limit = 20_000
	onStore(t, func(b *bare) {
		sh := b.newShard(onDemand, func(c *engine.ShardConfig) {
			c.SegmentBytes = 10_000
			c.CleanupDelete, c.RetentionAge, c.RetentionBytes = true, engine.Forever, limit
		})
		sh.fill(slices.Repeat([]int64{1}, 100)...)
		b.between("the bytes of the burst", float64(sh.Reader().DiskBytes()), 2*limit, 3*limit)
		time.Sleep(10 * time.Minute)
		b.sees("the log start after a burst that fits", "0", sh.State().LogStart)

		sh.fill(slices.Repeat([]int64{1}, 1000)...)
		time.Sleep(10 * time.Minute)
		b.between("the bytes after a burst that does not", float64(sh.Reader().DiskBytes()), limit, limit+2*10_000)
	}, func(o *engine.Options) { o.ChunkBytes = 4 << 10 })
}

func TestStoreTrimsALargeSegmentToALoweredLimit(t *testing.T) {
	const limit = 1 << 20
	onStore(t, func(b *bare) {
		lowered := func(compressAfter time.Duration) *shard {
			sh := b.newShard(oneSegment)
			for sh.Reader().DiskBytes() < 10*limit {
				sh.fill(100)
			}
			config := sh.Config()
			config.CleanupDelete, config.RetentionAge, config.RetentionBytes = true, engine.Forever, limit
			config.CompressAfter = compressAfter
			sh.SetConfig(&config)
			time.Sleep(11 * time.Minute)
			return sh
		}

		plain := lowered(engine.Forever)
		b.between("the bytes of a plain log", float64(plain.Reader().DiskBytes()), limit, 1.2*limit)
		b.sees("its first append", fmt.Sprint(plain.State().LogStart), plain.bases()[0])
		b.sees("the start of a log that fits once it is compressed", "0", lowered(1000*time.Hour).State().LogStart)
	})
}

func TestEarlyRollLeavesTheNewestValuesUncompacted(t *testing.T) {
	exactly(t, 1, func(e *exact) {
		e.begin(cleanerBackoff + "=500")
		topic := e.newTopic(1, "cleanup.policy=compact", "min.cleanable.dirty.ratio=0", "segment.ms=120000", compressAfter+"=1000")
		for range 3 {
			e.conn.MustProduce(topic, 0, bt.NewBatch(keyed("key", bytes.Repeat([]byte("value "), 10_000))))
		}

		time.Sleep(time.Minute)
		stored := appendsOf(e.node, model.ShardID{Topic: topic.ID})
		e.sees("whether the records share a chunk", "true", stored[0].From == stored[len(stored)-1].From)
		e.sees("the records within segment.ms", "3", len(e.recordsAt(e.node, topic)))
		time.Sleep(2 * time.Minute)
		e.sees("the records after it", "1", len(e.recordsAt(e.node, topic)))
	})
}

func TestStopUploadsRecordsThatAreCompressed(t *testing.T) {
	simulate(t, nodes(1), func(s *simulation) {
		s.useBucket()
		s.Set("millrace.tier.upload.interval.ms", "3600000")
		s.Set(compressAfter, "1000")
		s.StartAlone()
		n := s.Nodes[0]
		topic := n.NewTopic(s.T, 1, map[string]string{"remote.storage.enable": "true"})
		conn := bt.Dial(s.T, n.Addr)
		conn.MustProduce(topic, 0, bt.BatchOf("first"))
		time.Sleep(10 * time.Second) // A leader's first upload does not wait for the interval.
		for range 3 {
			conn.MustProduce(topic, 0, bt.BatchOf(strings.Repeat("value ", 10_000)))
		}
		s.Await("the records are compressed", func() bool {
			return !slices.ContainsFunc(appendsOf(n, model.ShardID{Topic: topic.ID}), func(a storedAppend) bool { return a.To-a.From > 10_000 })
		})

		n.Stop(s.T)
		s.wantLogged(n, "the pending records are uploaded")
	})
}

func TestFirstReaderOfAChunkIsChargedForIt(t *testing.T) {
	const charged = "loops: decoding is charged"
	simulate(t, nodes(1), func(s *simulation) {
		e := &exact{simulation: s, node: s.Nodes[0]}
		e.node.FixedStores = true
		e.begin(compressAfter+"=0", "millrace.cache.bytes=0")
		compressed := func() bt.Topic {
			topic := e.newTopic(1)
			e.fill(topic, 0, 10, 10_000)
			before := e.node.Metric(e.T, "millrace_engine_compression_read_bytes_total")
			e.Await("the records are compressed", func() bool {
				return e.node.Metric(e.T, "millrace_engine_compression_read_bytes_total") > before
			})
			return topic
		}

		topic := compressed()
		e.passes("the first Fetch", counts{charged: 1}, func() { e.conn.Fetch(topic, 0, 0) })
		e.passes("the second Fetch", counts{charged: 0}, func() { e.conn.Fetch(topic, 0, 1) })

		topic = compressed()
		group, _ := e.node.NewQueue(e.T, topic)
		member := e.node.NewShareConsumer(e.T, group, topic)
		e.passes("the first ShareFetch", counts{charged: 1}, func() { member.Take(bt.Limit(1)) })
		e.passes("the second ShareFetch", counts{charged: 0}, func() { member.Take(bt.Limit(1)) })
	})
}
