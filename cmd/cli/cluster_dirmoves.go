package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"text/tabwriter"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/cmd/cli/base"
	"millrace/cmd/cli/remote"
	"millrace/internal/escape"
	"millrace/kafka/adminapi"
)

// dirMove puts a replica into a data directory of its broker.
type dirMove struct {
	topicPartition
	Broker int32  `json:"broker"`
	From   string `json:"from"` // Empty for a replica that a reassignment brings to the broker.
	To     string `json:"to"`
	Bytes  int64  `json:"bytes"` // to be copied between the directories
}

func (m dirMove) replica() replicaName { return replicaName{m.topicPartition, m.Broker} }

func dirMoveBrokers(moves []dirMove) (ids []int32) {
	for _, m := range moves {
		if !slices.Contains(ids, m.Broker) {
			ids = append(ids, m.Broker)
		}
	}
	return ids
}

func writeDirMoves(w *tabwriter.Writer, moves []dirMove) {
	if len(moves) > 0 {
		fmt.Fprintln(w, "TOPIC\tPARTITION\tBROKER\tFROM\tTO\tCOPY")
	}
	var local, bytes int64
	for _, m := range moves {
		escape.Fprintf(w, "%s\t%d\t%d\t%s\t%s\t%s\n", m.Topic, m.Partition, m.Broker, cmp.Or(m.From, "(new)"), m.To, base.Size(m.Bytes))
		if m.From != "" {
			local, bytes = local+1, bytes+m.Bytes
		}
	}
	fmt.Fprintf(w, "%s to move between directories, %s to copy\n", base.Count(local, "replica"), base.Size(bytes))
}

// relocate carries out reassignments and moves between directories together, and waits until they finish. If rate is set, it
// throttles both meanwhile.
func relocate(ctx context.Context, a *base.App, s *remote.Session, v *clusterView, moves []move, dirMoves []dirMove, rate rateFlag) error {
	if rate > 0 {
		if err := checkThrottle(ctx, s, v); err != nil {
			return err
		}
	}

	err := startDirMoves(ctx, s, dirMoves, rate) // This also tells the brokers where their new replicas belong.
	if err == nil {
		err = reassign(ctx, a, s, moves, rate)
	}
	if err == nil { // A broker that has restarted may have put a new replica elsewhere.
		err = startDirMoves(ctx, s, slices.DeleteFunc(slices.Clone(dirMoves), func(m dirMove) bool { return m.From != "" }), rate)
	}
	if err == nil {
		err = awaitDirMoves(ctx, a, s, dirMoves)
	}
	return err
}

// startDirMoves starts the moves. One to the directory that the replica is in cancels that replica's move.
func startDirMoves(ctx context.Context, s *remote.Session, moves []dirMove, rate rateFlag) (err error) {
	for chunk := range slices.Chunk(moves, resourcesMax) {
		requests, asked := map[int32]*kmsg.AlterReplicaLogDirsRequest{}, map[replicaName]dirMove{}
		for _, m := range chunk {
			if requests[m.Broker] == nil {
				requests[m.Broker] = kmsg.NewPtrAlterReplicaLogDirsRequest()
				adminapi.SetMoveRate(&requests[m.Broker].UnknownTags, int64(rate))
			}
			req, topic := requests[m.Broker], kmsg.AlterReplicaLogDirsRequestDirTopic{Topic: m.Topic, Partitions: []int32{m.Partition}}
			req.Dirs = append(req.Dirs, kmsg.AlterReplicaLogDirsRequestDir{Dir: m.To, Topics: []kmsg.AlterReplicaLogDirsRequestDirTopic{topic}})
			asked[m.replica()] = m
		}
		remote.RequestEach(ctx, s, requests, func(id int32, resp kmsg.Response, failed error) {
			if failed != nil {
				err = cmp.Or(err, fmt.Errorf("ask broker %d to move replicas: %w", id, failed))
				return
			}
			for _, t := range resp.(*kmsg.AlterReplicaLogDirsResponse).Topics {
				for _, p := range t.Partitions {
					err = cmp.Or(err, asked[replicaName{topicPartition{t.Topic, p.Partition}, id}].refused(p.ErrorCode))
				}
			}
		})
	}
	return err
}

// refused explains a broker's answer to the move. A replica that is not there yet, or no longer, is no error.
func (m dirMove) refused(code int16) error {
	err := remote.Refusal(code, nil)
	switch {
	case err == nil, errors.Is(err, kerr.ReplicaNotAvailable), errors.Is(err, kerr.UnknownTopicOrPartition):
		return nil
	case errors.Is(err, kerr.InvalidReplicaAssignment):
		err = errors.New("the directory is cordoned: take it out of cordoned.log.dirs first")
	case errors.Is(err, kerr.KafkaStorageError):
		err = errors.New("the directory has failed, or the replica cannot be read: see /readyz and the log of that broker")
	}
	return fmt.Errorf("move %s to %s on broker %d: %w", m.label(), m.To, m.Broker, err)
}

func awaitDirMoves(ctx context.Context, a *base.App, s *remote.Session, moves []dirMove) error {
	brokers := dirMoveBrokers(moves)
	return await(ctx, a, func() (string, bool, error) {
		v := readDirView(ctx, s, brokers...)
		left, bytes, obstacle := 0, int64(0), ""
		for _, m := range moves {
			switch r := v.replicas[m.replica()]; {
			case v.silent[m.Broker] != nil:
				left, bytes, obstacle = left+1, bytes+m.Bytes, fmt.Sprintf("; broker %d does not answer", m.Broker)
			case r.future != nil && r.future.path == m.To:
				left, bytes = left+1, bytes+max(r.bytes-r.futureBytes, 0)
			case r.dir != nil && r.dir.path == m.To:
			case r.dir == nil && !slices.ContainsFunc(v.of(m.Broker), func(d *dataDir) bool { return d.failed }): // It was deleted.
			default:
				return "", false, fmt.Errorf("the move of %s to %s has stopped: it was cancelled, or broker %d has restarted or logged why "+
					"(\"shard not moved\"); repeat the command to finish", m.label(), m.To, m.Broker)
			}
		}
		total := base.Count(int64(len(moves)), "replica")
		line := fmt.Sprintf("moved %d of %s between directories, %s left to copy%s", len(moves)-left, total, base.Size(bytes), obstacle)
		return line, left == 0, nil
	})
}

// cancelDirMoves cancels all moves between directories, and returns how many there were.
func cancelDirMoves(ctx context.Context, s *remote.Session, v *clusterView) (int, error) {
	var moves []dirMove
	for name, r := range readDirView(ctx, s, v.liveBrokers()...).replicas {
		if r.future != nil && r.dir != nil {
			moves = append(moves, dirMove{topicPartition: name.topicPartition, Broker: name.broker, To: r.dir.path})
		}
	}
	return len(moves), startDirMoves(ctx, s, moves, 0)
}
