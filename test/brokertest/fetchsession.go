package brokertest

import "github.com/twmb/franz-go/pkg/kmsg"

// FetchSession is a consumer of one topic in an incremental fetch session. Like a real client, it names only the partitions
// whose position has changed.
type FetchSession struct {
	Conn    *Conn
	ID      int32
	Offsets []int64 // The position in each partition.

	topic     Topic
	version   int16
	epoch     int32
	moved     []FetchFrom
	forgotten []int32
}

// NewFetchSession returns a session over the topic's first partitions from offset 0, which the first request opens.
func (c *Conn) NewFetchSession(topic Topic, partitions int32, version int16) *FetchSession {
	s := &FetchSession{Conn: c, topic: topic, version: version, Offsets: make([]int64, partitions)}
	for p := range partitions {
		s.Seek(p, 0)
	}
	return s
}

// Seek sets a partition's position, and adds the partition to the session if it was forgotten.
func (s *FetchSession) Seek(partition int32, offset int64) {
	s.Offsets[partition] = offset
	s.moved = append(s.moved, FetchFrom{Partition: partition, Offset: offset})
}

// Forget removes a partition with the next request.
func (s *FetchSession) Forget(partition int32) { s.forgotten = append(s.forgotten, partition) }

// Request sends the next request and returns the partitions of its response.
func (s *FetchSession) Request(waitMillis int32) []kmsg.FetchResponseTopicPartition {
	return s.Send(waitMillis)()
}

// Send sends the next request. receive returns the partitions of its response, and advances their positions.
func (s *FetchSession) Send(waitMillis int32) (receive func() []kmsg.FetchResponseTopicPartition) {
	c, request := s.Conn, FetchRequest(s.version, waitMillis, s.topic, s.moved...)
	request.SessionID, request.SessionEpoch = s.ID, s.epoch
	request.ForgottenTopics = []kmsg.FetchRequestForgottenTopic{{Topic: s.topic.Name, TopicID: s.topic.ID, Partitions: s.forgotten}}
	correlation := c.Send(request, s.version)
	s.epoch, s.moved, s.forgotten = s.epoch+1, nil, nil
	return func() (parts []kmsg.FetchResponseTopicPartition) {
		response := c.Receive(request, correlation).(*kmsg.FetchResponse)
		if s.ID = response.SessionID; response.ErrorCode != ErrNone || s.ID == 0 {
			c.t.Fatalf("fetch session %d: code %d", s.ID, response.ErrorCode)
		}
		for _, topic := range response.Topics {
			parts = append(parts, topic.Partitions...)
		}
		for _, part := range parts {
			if batches, _ := DecodeBatches(part.RecordBatches); len(batches) > 0 {
				last := batches[len(batches)-1]
				s.Seek(part.Partition, last.BaseOffset+int64(last.LastOffsetDelta)+1)
			}
		}
		return parts
	}
}
