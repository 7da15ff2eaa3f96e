package mirror

import (
	"context"
	"maps"
	"sync"
	"time"

	"millrace/access/acl"
	"millrace/engine"
	"millrace/engine/model"
	"millrace/meta/cluster"
	"millrace/node"
	"millrace/node/rpc"
)

const (
	reportQuery rpc.Query[reportRequest, nodeReport] = "mirror.report"
	// surveyTimeout is how long a frozen node that is not yet fenced can delay a survey.
	surveyTimeout = 2 * time.Second
)

type reportRequest struct {
	// Abort names stopped topics whose open transactions are to be aborted first.
	Abort map[string]bool
	// Sizes requests the Size of the partitions that have retention.bytes set, which may need a disk read for each.
	Sizes bool
	// Sync names topics whose replicas are fsynced before the answer, whether the node leads or follows them.
	Sync map[string]bool
}

// nodeReport describes the mirror partitions that a node leads.
type nodeReport struct {
	Version                       uint64 // the version of its cluster state
	BytesPerSecond, GainPerSecond float64
	Partitions                    []partitionReport
	Unsynced                      []model.ShardID // the replicas whose requested fsync has failed
}

// partitionReport describes one mirror partition. It has ages rather than times, so that the nodes' clocks need not agree.
type partitionReport struct {
	ID                           model.ShardID
	LeaderEpoch                  int32
	LogStart, HighWatermark, End int64 // End includes appends that are not yet written
	MirroredEnd                  int64 // valid once the copying has ended
	SourceEnd                    int64 // -1 if unknown
	CurrentAge                   time.Duration
	FreshAge                     time.Duration
	WasCurrent                   bool
	OpenTransactions             bool
	Problem, Halt                string
	Keeps                        bool     // the log keeps records that the source has deleted
	Bytes                        int64    // the size of its segments before compression at rest, to compare with the source
	Size                         *logSize // nil unless it was asked for and is known
}

// continued reports whether the source's log was last seen to continue the copy.
func (p partitionReport) continued() bool {
	return p.Problem == "" && p.Halt == "" && p.SourceEnd >= p.HighWatermark
}

// lag returns the offsets that the source had beyond the high watermark.
func (p partitionReport) lag() int64 { return max(p.SourceEnd-p.HighWatermark, 0) }

func (c *copier) answerReport(_ context.Context, request reportRequest) (nodeReport, error) {
	report, lookup := nodeReport{Version: c.node.Image().Version}, c.node.Lookup()
	report.BytesPerSecond, report.GainPerSecond = c.meter.rates()
	partitions := *c.partitions.Load()
	for _, t := range topicsWhere(c.node.Image(), (*cluster.Topic).Mirroring) {
		for i := range t.Partitions {
			ref := node.TopicRef{ID: t.ID, ByID: true, Session: c.node.Access.Internal(), Operation: acl.Write}
			local, err := lookup.Partition(ref, int32(i))
			if err != nil {
				continue
			}
			known := progress{sourceEnd: -1, fresh: t.Mirror.Current}
			if p := partitions[local.Shard.ID()]; p != nil {
				known = p.read()
			}
			if request.Abort[t.Name] && local.Topic.Mirror.State == cluster.MirrorStopped {
				known.problem = c.abortTransactions(local)
			}
			if p, ok := reportOf(local, known); ok {
				if request.Sizes && local.Config.RetentionBytes > 0 {
					p.Size = sizeOf(local.Shard)
				}
				report.Partitions = append(report.Partitions, p)
			}
		}
	}

	// This comes last, so that the fsync covers all that is reported.
	report.Unsynced = c.syncReplicas(request.Sync) //rule: a promotion fsyncs the copy
	return report, nil
}

func reportOf(local node.Partition, known progress) (p partitionReport, ok bool) {
	state, err := local.State(local.LeaderEpoch)
	if err != nil {
		return p, false
	}
	p = partitionReport{ID: local.Shard.ID(), LeaderEpoch: state.LeaderEpoch, LogStart: state.LogStart, HighWatermark: state.HighWatermark,
		OpenTransactions: len(local.Shard.OpenTransactions()) > 0, End: local.Shard.NextOffset(), SourceEnd: known.sourceEnd,
		FreshAge: time.Since(known.fresh), WasCurrent: !known.current.IsZero(), Halt: known.halt, Keeps: known.keeps,
		Bytes: local.Shard.Reader().ArrivedBytes()}
	if p.WasCurrent {
		p.CurrentAge = time.Since(known.current)
	}
	if known.problem != nil {
		p.Problem = known.problem.Error()
	}
	_, p.MirroredEnd = local.Shard.EndOffsetForEpoch(local.Topic.Mirror.EndEpoch - 1)
	return p, true
}

// unwatched is the engine.Owner of appends whose outcome is read from the next report instead.
type unwatched struct{}

func (unwatched) Appended(*engine.Append) {}

func (c *copier) abortTransactions(local node.Partition) error {
	for _, m := range abortMarkers(local.Shard) {
		a := &engine.Append{Loop: c.sink, Owner: unwatched{}, ExpectedEpoch: local.LeaderEpoch, Durable: true}
		if err := local.Shard.SubmitMarker(a, m); err != nil {
			return err
		}
		c.o.Logger.Warn("an open transaction of the source is aborted by a forced promotion", "topic", local.Topic.Name,
			"partition", local.Shard.ID().Partition, "producer_id", m.ProducerID)
	}
	return nil
}

// survey combines the reports of the live nodes that answered.
type survey struct {
	partitions                    map[model.ShardID]partitionReport
	unsynced                      map[int32][]model.ShardID // has an entry for each node that answered
	bytesPerSecond, gainPerSecond float64
	version                       uint64 // the lowest cluster state version; 0 if a node did not answer
}

func (s survey) of(t *cluster.Topic, partition int) (partitionReport, bool) {
	p, ok := s.partitions[model.ShardID{Topic: t.ID, Partition: int32(partition)}]
	return p, ok
}

// continued omits the partitions whose source may have reverted to an older log. The source's committed offsets would then
// refer to different records, and a group that started from them would skip some of ours.
func (s survey) continued() survey {
	s.partitions = maps.Clone(s.partitions)
	maps.DeleteFunc(s.partitions, func(_ model.ShardID, p partitionReport) bool { return !p.continued() })
	return s
}

func (s *Service) survey(ctx context.Context, request reportRequest) survey {
	ctx, cancel := s.node.RPC.WithTimeout(ctx, surveyTimeout)
	defer cancel()
	all := survey{partitions: map[model.ShardID]partitionReport{}, unsynced: map[int32][]model.ShardID{}, version: s.node.Image().Version}
	var mu sync.Mutex
	s.eachNode(func(id int32) {
		report, err := reportQuery.Ask(ctx, s.node.RPC, id, request) // on failure its partitions are missing from the survey
		mu.Lock()
		defer mu.Unlock()
		if err == nil {
			all.unsynced[id] = report.Unsynced
		}
		all.version = min(all.version, report.Version)
		all.bytesPerSecond, all.gainPerSecond = all.bytesPerSecond+report.BytesPerSecond, all.gainPerSecond+report.GainPerSecond
		for _, p := range report.Partitions {
			if other, twice := all.partitions[p.ID]; !twice || other.LeaderEpoch < p.LeaderEpoch {
				all.partitions[p.ID] = p
			}
		}
	})
	return all
}

// eachNode calls f concurrently for each live node, and waits for the calls.
func (s *Service) eachNode(f func(id int32)) {
	var calls sync.WaitGroup
	for _, b := range s.node.Image().Brokers() {
		if b.NodeID == s.node.ID || s.node.Clustered() && !b.Fenced {
			calls.Go(func() { f(b.NodeID) })
		}
	}
	calls.Wait()
}
