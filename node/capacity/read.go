package capacity

import (
	"slices"
	"time"

	"millrace/engine"
	"millrace/engine/model"
	"millrace/internal/escape"
	"millrace/meta/cluster"
	"millrace/perf/forecast"
)

// readDisks describes the file systems that work, with their logs. Without allSegments, only compacted logs have their segments,
// and the room is too low.
func (s *Service) readDisks(allSegments bool) []forecast.DiskState {
	disks, diskOf := s.fileSystems()
	if allSegments {
		for store, at := range diskOf {
			disks[at].RoomBytes += store.Reclaimable() // A filling disk removes deleted files at once.
		}
	}

	image, now := s.o.Image(), time.Now().UnixMilli()
	held := slices.ContainsFunc(s.o.Dirs.Stores(), func(store *engine.Store) bool { return s.o.Dirs.HadHold(store.Dir()) })
	storeUp := s.o.StoreUp()

	for topic := range image.Topics {
		for i := range topic.Partitions {
			id := model.ShardID{Topic: topic.ID, Partition: int32(i)}
			shard := s.o.Dirs.Shard(id)
			if shard == nil {
				continue
			}
			at, works := diskOf[shard.Store()]
			if !works {
				continue
			}

			d := &disks[at]
			if n := len(d.Sets); n == 0 || d.Sets[n-1].Topic != topic.Name {
				config := shard.Config()
				policy := policyOf(config, held, storeUp)
				policy.CheckInterval = s.o.Config.RetentionCheckInterval.Seconds()
				d.Sets = append(d.Sets, forecast.ReplicaSet{Topic: topic.Name, Policy: policy, Form: int(config.Compression)})
			}
			set := &d.Sets[len(d.Sets)-1]

			p := &topic.Partitions[i]
			compression := shard.Reader().Compression()
			// The compressor's own figure stands still during a round, which takes longest when it is starved.
			d.CompressionLag = max(d.CompressionLag, float64(compression.LagMillis)/1e3)
			r := s.replicaOf(shard, p, compression)
			if allSegments || set.Policy.Compact {
				r.Segments = segmentsOf(shard.Reader(), now)
			}
			if allSegments {
				r.Others = slices.DeleteFunc(slices.Sorted(slices.Values(p.Replicas)), func(id int32) bool { return id == s.o.Config.NodeID })
			}
			if allSegments && p.Leader == s.o.Config.NodeID {
				r.StoreBytes = image.Tier(id).ObjectBytes
			}
			set.Replicas = append(set.Replicas, r)
			d.RoomBytes += r.PreallocatedBytes
		}
	}
	return disks
}

// fileSystems returns one disk for all directories on a file system, and the index of each directory's.
func (s *Service) fileSystems() (disks []forecast.DiskState, diskOf map[*engine.Store]int) {
	type fileSystem struct {
		device uint64
		total  int64 // Quotas can divide a device.
	}
	known := map[fileSystem]int{}
	diskOf = map[*engine.Store]int{}
	for _, store := range s.o.Dirs.Stores() {
		if store.Failed() != nil {
			continue
		}

		spare, total := store.LastSpace()
		at, shared := known[fileSystem{store.Device(), total}]
		if !shared || store.Device() == 0 {
			at = len(disks)
			known[fileSystem{store.Device(), total}] = at
			disks = append(disks, forecast.DiskState{Directory: escape.ID(store.Dir()), TotalBytes: total, RoomBytes: spare, Cordoned: true})
		}
		diskOf[store] = at

		d, m := &disks[at], store.Metrics()
		cordoned, _ := s.o.Dirs.Cordoned(store)
		d.Cordoned = d.Cordoned && cordoned
		d.Full = d.Full || m.SpaceLow.Load() != 0
		d.RoomBytes += m.JournalSize.Load() // A filling disk does without the journal.
	}
	return disks, diskOf
}

func (s *Service) replicaOf(shard *engine.Shard, p *cluster.Partition, compression engine.CompressionState) forecast.Replica {
	written, _ := shard.Traffic()
	reader := shard.Reader()
	return forecast.Replica{
		ID:           shard.Throughput(), // It is new whenever Traffic begins anew, and keeps no shard in memory.
		Written:      written,
		InSync:       slices.Contains(p.ISR, s.o.Config.NodeID),
		ArrivedBytes: reader.ArrivedBytes(),
		DiskBytes:    reader.DiskBytes(),
		PendingBytes: compression.PendingBytes,
		WaitingBytes: compression.WaitingBytes,

		PreallocatedBytes: s.preallocatedBytes(reader),
	}
}

func segmentsOf(reader *engine.Reader, now int64) []forecast.Segment {
	infos := reader.Segments()
	segments := make([]forecast.Segment, len(infos))
	for i, s := range infos {
		segments[i] = forecast.Segment{
			ArrivedBytes: s.ArrivedBytes,
			DiskBytes:    s.DiskBytes,
			Compressed:   s.Compressed,
			Age:          (float64(now) - float64(s.Time)) / 1e3,
			Open:         float64(now-s.Begun) / 1e3,
		}
	}
	return segments
}

// policyOf returns what removes a topic's records from the disks. held says that retention and compaction are stopped.
func policyOf(c engine.ShardConfig, held, storeUp bool) forecast.Policy {
	p := forecast.Policy{
		RetentionAge:   -1,
		RetentionBytes: -1,
		SegmentAge:     c.SegmentAge.Seconds(),
		SegmentBytes:   c.SegmentBytes,
		RollBytes:      c.RollBytes(),
		CompressAfter:  c.CompressAfter.Seconds(),
		Compact:        c.CleanupCompact && !held,
		DirtyRatio:     c.MinCleanableDirtyRatio,
		Evicts:         c.RemoteStorage && !c.CleanupCompact && !c.RemoteCopyDisabled && storeUp,
	}
	if c.CleanupDelete && !held {
		p.RetentionAge, p.RetentionBytes = c.RetentionAge.Seconds(), c.RetentionBytes
		p.LimitsBytes = c.LimitsBytes()
	}
	if p.Evicts {
		p.RetentionAge = tighter(p.RetentionAge, c.LocalRetentionAge.Seconds())
		p.RetentionBytes = tighter(p.RetentionBytes, c.LocalRetentionBytes)
	}
	return p
}

// tighter returns the lower of two limits, where a negative one is none.
func tighter[N int64 | float64](a, b N) N {
	if a < 0 || (b >= 0 && b < a) {
		return b
	}
	return a
}
