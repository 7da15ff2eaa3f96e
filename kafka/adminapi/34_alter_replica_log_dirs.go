package adminapi

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/engine"
	"millrace/kafka/call"
	"millrace/kafka/errcode"
)

// AlterReplicaLogDirs (34), versions 0 to 2 (KIP-113): moves partitions to other data directories. The response only confirms
// that a move has started; DescribeLogDirs shows its progress. The last request for a partition wins, and asking for its
// current directory cancels its move. A cordoned directory gets INVALID_REPLICA_ASSIGNMENT (KIP-1066). A restart cancels all
// moves and leaves the partitions where they were. A partition that is not on this broker gets REPLICA_NOT_AVAILABLE; as in
// Kafka, the directory is remembered for when a reassignment brings it here.

// AlterReplicaLogDirs begins moves and answers each partition, listing each topic once.
func (s *Service) AlterReplicaLogDirs(r *call.Request) kmsg.Response {
	req := r.Body.(*kmsg.AlterReplicaLogDirsRequest)
	resp := req.ResponseKind().(*kmsg.AlterReplicaLogDirsResponse)
	stores, places := s.node.Dirs.Stores(), map[string]int{}
	rate := MoveRate(&req.UnknownTags)
	for i := range req.Dirs {
		var to *engine.Store
		for _, store := range stores {
			if store.Dir() == req.Dirs[i].Dir {
				to = store
			}
		}
		for j := range req.Dirs[i].Topics {
			in := &req.Dirs[i].Topics[j]
			if _, listed := places[in.Topic]; !listed {
				places[in.Topic] = len(resp.Topics)
				resp.Topics = append(resp.Topics, kmsg.AlterReplicaLogDirsResponseTopic{Topic: in.Topic})
			}
			out := &resp.Topics[places[in.Topic]]
			for _, partition := range in.Partitions {
				p := kmsg.NewAlterReplicaLogDirsResponseTopicPartition()
				p.Partition, p.ErrorCode = partition, s.moveTo(to, in.Topic, partition, rate)
				out.Partitions = append(out.Partitions, p)
			}
		}
	}
	return resp
}

func (s *Service) moveTo(to *engine.Store, topic string, partition int32, rate int64) int16 {
	shard, code := s.replica(topic, partition)
	cordoned, _ := s.node.Dirs.Cordoned(to)
	switch {
	case to == nil:
		return errcode.LogDirNotFound
	case to.Failed() != nil:
		return errcode.KafkaStorageError
	case code == errcode.NotLeaderOrFollower:
		if id, _, err := findPartition(s.node.Image(), topic, partition); err == nil {
			s.node.Dirs.Prefer(id, to)
		}
		return errcode.ReplicaNotAvailable // Kafka's tool retries on this until a reassignment has created the replica
	case code != errcode.None:
		return code
	case cordoned && shard.Store() != to: // Naming the current directory only cancels a move.
		return errcode.InvalidReplicaAssignment
	}
	s.node.Dirs.Move(shard, to, rate)
	return errcode.None
}
