package mirror

import (
	"math"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/engine/model"
)

// session is a fetcher's side of an incremental fetch session (KIP-227), which keeps idle partitions out of requests and responses.
type session struct {
	id, epoch int32
	sent      map[topicPartition]position // the positions that the broker's session holds
}

// position is a partition's entry in a Fetch request.
type position struct {
	topic                  model.TopicID
	offset                 int64
	leaderEpoch, lastEpoch int32
}

// reset makes the next request a full one, which replaces the broker's session.
func (s *session) reset() { s.epoch = 0 }

// resend makes the broker report a partition's full state again, which it does only once per session.
func (s *session) resend(at topicPartition) {
	if _, known := s.sent[at]; known {
		s.reset()
	}
}

func (s *session) answered(id int32) {
	s.id = id
	if id == 0 {
		s.epoch = 0
	} else {
		s.epoch = s.epoch%math.MaxInt32 + 1
	}
}

// request builds a Fetch that lists the partitions that are new or whose position has changed, and those that are no longer
// wanted.
func (s *session) request(wanted []*cursor) *kmsg.FetchRequest {
	request := kmsg.NewPtrFetchRequest()
	request.SessionID, request.SessionEpoch = s.id, s.epoch
	if s.epoch == 0 {
		s.sent = make(map[topicPartition]position, len(wanted))
	}
	index := map[string]int{}
	for _, c := range wanted {
		p := position{c.sourceID, c.next, c.sourceEpoch, c.lastEpoch}
		if old, known := s.sent[c.at]; known && old == p {
			continue
		}
		s.sent[c.at] = p
		i, listed := index[c.at.topic]
		if !listed {
			i, index[c.at.topic] = len(request.Topics), len(request.Topics)
			request.Topics = append(request.Topics, kmsg.FetchRequestTopic{Topic: c.at.topic, TopicID: p.topic})
		}
		asked := kmsg.NewFetchRequestTopicPartition()
		asked.Partition, asked.FetchOffset, asked.PartitionMaxBytes = c.at.partition, p.offset, partitionBytesMax
		asked.CurrentLeaderEpoch, asked.LastFetchedEpoch = p.leaderEpoch, p.lastEpoch
		request.Topics[i].Partitions = append(request.Topics[i].Partitions, asked)
	}
	if len(s.sent) > len(wanted) {
		s.forget(request, wanted)
	}
	return request
}

func (s *session) forget(request *kmsg.FetchRequest, wanted []*cursor) {
	kept := make(map[topicPartition]position, len(wanted))
	for _, c := range wanted {
		kept[c.at] = s.sent[c.at]
	}
	for at, p := range s.sent {
		if _, stays := kept[at]; !stays {
			request.ForgottenTopics = append(request.ForgottenTopics,
				kmsg.FetchRequestForgottenTopic{Topic: at.topic, TopicID: p.topic, Partitions: []int32{at.partition}})
		}
	}
	s.sent = kept
}
