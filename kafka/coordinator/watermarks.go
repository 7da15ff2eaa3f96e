package coordinator

import (
	"context"
	"sync"
	"time"

	"millrace/engine/model"
	"millrace/meta/cluster"
	"millrace/node/rpc"
)

const (
	watermarksQuery      rpc.Query[struct{}, []topicWatermarks]        = "group watermarks"
	topicWatermarksQuery rpc.Query[[]model.TopicID, []topicWatermarks] = "topic watermarks"

	// joinWait limits the wait for partition leaders when a share group first subscribes to a topic.
	joinWait = time.Second
	// watermarksAge is how long a broker's report is cached.
	watermarksAge = time.Second
)

// watermarks caches the high watermarks that other brokers reported, for consumer lag. The report of a broker that is fenced or
// does not answer is dropped, since an old one would make a lag look smaller than it is.
type watermarks struct {
	queries sync.WaitGroup

	mu      sync.Mutex
	reports map[int32]*watermarkReport // by broker
}

type watermarkReport struct {
	asked    time.Time
	answered chan struct{}           // closed when the last query has ended
	high     map[model.ShardID]int64 // Immutable; each report replaces the whole map.
}

// topicWatermarks is one topic in the response to watermarksQuery.
type topicWatermarks struct {
	Topic [16]byte
	High  map[int32]int64 // by partition
}

// localWatermarks reports this broker's replicas of the topics that have committed offsets.
func (s *Service) localWatermarks(ctx context.Context, _ struct{}) ([]topicWatermarks, error) {
	return s.watermarksOf(ctx, s.o.Groups.TopicsKept())
}

func (s *Service) watermarksOf(_ context.Context, topics []model.TopicID) (list []topicWatermarks, _ error) {
	for _, id := range topics {
		topic, high := s.node.Image().TopicByID(id), map[int32]int64{}
		for i := int32(0); topic != nil && topic.Partition(i) != nil; i++ {
			if shard := s.node.Replica(id, i); shard != nil {
				high[i] = shard.State().HighWatermark
			}
		}
		list = append(list, topicWatermarks{id, high})
	}
	return list, nil
}

// LeaderWatermarks asks the partition leaders of topics for their high watermarks, bypassing the cache. It omits the partitions
// whose leader does not respond within joinWait.
func (s *Service) LeaderWatermarks(topics []*cluster.Topic) map[model.ShardID]int64 {
	var ids []model.TopicID
	led := map[int32]map[model.ShardID]bool{}
	for _, t := range topics {
		ids = append(ids, t.ID)
		for i := range int32(len(t.Partitions)) {
			leader := t.Partition(i).Leader
			if led[leader] == nil {
				led[leader] = map[model.ShardID]bool{}
			}
			led[leader][model.ShardID{Topic: t.ID, Partition: i}] = true
		}
	}
	ctx, cancel := context.WithTimeout(s.running, joinWait)
	defer cancel()
	var mu sync.Mutex
	var asking sync.WaitGroup
	ends := map[model.ShardID]int64{}
	for broker, shards := range led {
		asking.Go(func() {
			var list []topicWatermarks
			if broker == s.node.ID {
				list, _ = s.watermarksOf(ctx, ids)
			} else if broker >= 0 {
				list, _ = topicWatermarksQuery.Ask(ctx, s.node.RPC, broker, ids)
			}
			mu.Lock()
			defer mu.Unlock()
			for id, high := range byShard(list) {
				if shards[id] {
					ends[id] = high
				}
			}
		})
	}
	asking.Wait()
	return ends
}

func byShard(list []topicWatermarks) map[model.ShardID]int64 {
	high := map[model.ShardID]int64{}
	for _, t := range list {
		for partition, offset := range t.High {
			high[model.ShardID{Topic: t.Topic, Partition: partition}] = offset
		}
	}
	return high
}

// refreshWatermarks asks the live brokers whose reports are old, and waits for viewWait at most. Late responses serve the
// next caller.
func (s *Service) refreshWatermarks() {
	for _, r := range s.askForWatermarks() {
		if left := viewWait - time.Since(r.asked); left > 0 {
			select {
			case <-r.answered:
			case <-time.After(left):
			}
		}
	}
}

func (s *Service) askForWatermarks() (reports []watermarkReport) {
	w := &s.watermarks
	w.mu.Lock()
	defer w.mu.Unlock()
	if !s.node.Clustered() || s.running.Err() != nil {
		return nil
	}
	for _, b := range s.node.Image().Brokers() {
		if b.NodeID == s.node.ID || b.Fenced {
			delete(w.reports, b.NodeID)
			continue
		}
		if w.reports[b.NodeID] == nil {
			w.reports[b.NodeID] = new(watermarkReport)
		}
		r := w.reports[b.NodeID]
		if time.Since(r.asked) > watermarksAge {
			answered := make(chan struct{})
			r.asked, r.answered = time.Now(), answered
			w.queries.Go(func() {
				defer close(answered)
				s.updateReport(b.NodeID, r)
			})
		}
		reports = append(reports, *r)
	}
	return reports
}

func (s *Service) updateReport(broker int32, r *watermarkReport) {
	var high map[model.ShardID]int64
	if list, err := watermarksQuery.Ask(s.running, s.node.RPC, broker, struct{}{}); err == nil {
		high = byShard(list)
	}
	s.watermarks.mu.Lock()
	defer s.watermarks.mu.Unlock()
	r.high = high
}

// highWatermark returns the leader's high watermark or, if that is not known, the highest of the other in-sync replicas. That of
// an offline partition is not known.
func (s *Service) highWatermark(id model.ShardID) (high int64, known bool) {
	_, p := s.node.Image().Partition(id)
	if p == nil || p.Leader == cluster.NoLeader {
		return 0, false
	}
	for _, broker := range p.ISR {
		if offset, ok := s.watermarkAt(broker, id); ok && broker == p.Leader {
			return offset, true
		} else if ok {
			high, known = max(high, offset), true
		}
	}
	return high, known
}

func (s *Service) watermarkAt(broker int32, id model.ShardID) (high int64, known bool) {
	if broker == s.node.ID {
		if shard := s.node.Replica(id.Topic, id.Partition); shard != nil {
			return shard.State().HighWatermark, true
		}
	}
	s.watermarks.mu.Lock()
	defer s.watermarks.mu.Unlock()
	if r := s.watermarks.reports[broker]; r != nil {
		high, known = r.high[id]
	}
	return high, known
}

// wait returns when the queries of a stopped service have ended.
func (w *watermarks) wait() {
	w.mu.Lock() // no query starts after this
	clear(w.reports)
	w.mu.Unlock()
	w.queries.Wait()
}
