package txnapi

import (
	"context"
	"maps"
	"slices"
	"time"

	"millrace/engine"
	"millrace/engine/model"
	"millrace/kafka/errcode"
	"millrace/kafka/group"
	"millrace/kafka/txn"
	"millrace/node/rpc"
)

// An unclean election can lose a marker, and a recovery of the cluster state can lose an enrolment. Nothing would ever end such
// a transaction, so leaders ask the coordinator about open transactions in three cases: one stays open from one round to the
// next, the cluster state changes, or one blocks a batch or the marker of another transaction of its producer.

const (
	rescueIntervalMin = time.Second
	rescueIntervalMax = time.Minute
	suspectsPerCall   = 10_000
)

type judgeCall struct{ Suspects []txn.Suspect }

// judgeResult lists the suspects that hang, by their index.
type judgeResult struct{ Hanging map[int]txn.Markers }

var judgeMethod = rpc.Method[judgeCall, judgeResult]{Name: "txn.judge"}

// sighting is a transaction that is open in a partition led here.
type sighting struct {
	txn.Suspect
	first int64
}

// rescue ends hanging transactions until ctx ends.
func (s *Service) rescue(ctx context.Context) {
	interval := min(max(s.node.Config.TransactionTimeoutMax, rescueIntervalMin), rescueIntervalMax)
	ticker := time.NewTicker(rescueIntervalMin)
	defer ticker.Stop()
	var before map[sighting]int64
	var versions [2]uint64 // Cluster state versions at the last two ticks: a shard changes role shortly after the state.
	for due := time.Now().Add(interval); ; {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
		version := s.node.Image().Version
		changed, isRound := s.node.Clustered() && version != versions[0], time.Now().After(due)
		versions = [2]uint64{versions[1], version}
		if !changed && !isRound {
			continue
		}
		logEnds := s.sightings()
		suspects := slices.DeleteFunc(slices.Collect(maps.Keys(logEnds)), func(x sighting) bool {
			_, again := before[x]
			return !again && !changed
		})
		round, cancel := context.WithTimeout(ctx, rescueIntervalMax)
		for some := range slices.Chunk(suspects, suspectsPerCall) {
			s.markers.rescueSome(round, some, logEnds)
		}
		cancel()
		if isRound {
			before, due = logEnds, time.Now().Add(interval)
		}
	}
}

// rescueWhere is rescueSome for the transactions that a producer has open in some partitions, as far as they are suspect.
func (w *MarkerWriter) rescueWhere(ctx context.Context, producerID int64, ids []model.ShardID, suspect func(engine.OpenTransaction) bool) {
	logEnds := map[sighting]int64{}
	for _, id := range ids {
		if shard := w.node.Replica(id.Topic, id.Partition); shard != nil {
			if x, open := shard.TransactionOf(producerID); open && suspect(x) {
				logEnds[sightingOf(shard, x)] = shard.State().LogEnd
			}
		}
	}
	if len(logEnds) > 0 {
		w.rescueSome(ctx, slices.Collect(maps.Keys(logEnds)), logEnds)
	}
}

func sightingOf(shard *engine.Shard, x engine.OpenTransaction) sighting {
	producer := txn.Producer{ID: x.ProducerID, Epoch: x.ProducerEpoch}
	return sighting{txn.Suspect{Producer: producer, Partition: shard.ID(), Started: x.Started}, x.First}
}

// sightings returns the open transactions, each with its partition's log end offset.
func (s *Service) sightings() map[sighting]int64 {
	found := map[sighting]int64{}
	for shard, list := range s.node.OpenTransactions {
		end := shard.State().LogEnd
		for _, x := range list {
			found[sightingOf(shard, x)] = end
		}
	}
	return found
}

// rescueSome asks the coordinator about some open transactions and ends those that hang. Failures are left to the next round.
func (w *MarkerWriter) rescueSome(ctx context.Context, old []sighting, logEnds map[sighting]int64) {
	var q judgeCall
	for _, x := range old {
		q.Suspects = append(q.Suspects, x.Suspect)
	}
	result, err := judgeMethod.Await(ctx, w.node.RPC, w.node.RPC.Controller, q)
	for i, x := range old {
		m, hangs := result.Hanging[i]
		topic, _ := w.node.Image().Partition(x.Partition)
		if err != nil || !hangs || topic == nil {
			continue
		}
		m.Partitions = []model.ShardID{x.Partition}
		call := markerCall{Markers: m, Overrides: true, hanging: &engine.Hanging{First: x.first, IdleFrom: logEnds[x]}}
		ended := w.append(ctx, call)[0] == errcode.None

		// An ordinary election may truncate an abort marker that was never replicated. Writing it again is no sign of a loss.
		if ended && x.Started != model.StartedOfAborted {
			w.node.Logger.Warn("a hanging transaction was ended in one partition: its marker or its enrolment had been lost",
				"topic", topic.Name, "partition", x.Partition.Partition, "producer_id", x.Producer.ID,
				"first_offset", x.first, "commit", m.Commit)
		}
	}
}

func (s *Service) serveJudge(ctx context.Context, q judgeCall) (judgeResult, error) {
	verdicts := make(chan []*txn.Markers, 1)
	r := s.ask(ctx, func(c *group.Coordinator, _ group.Now, done func(txn.Result)) {
		c.Transactions().Judge(q.Suspects, func(list []*txn.Markers, r txn.Result) {
			verdicts <- list
			done(r)
		})
	})
	if r.Code != errcode.None {
		return judgeResult{}, askAgain(r)
	}
	result := judgeResult{map[int]txn.Markers{}}
	for i, m := range <-verdicts {
		if m != nil {
			result.Hanging[i] = *m
		}
	}
	return result, nil
}
