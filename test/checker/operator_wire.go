package checker

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	bt "millrace/test/brokertest"
)

// produceWithoutAcks sends a record with acks=0, which must be stored before the next one of its connection and get no response.
func (v *visit) produceWithoutAcks() {
	const partition = 1
	request := func(acks int16, value string) *kmsg.ProduceRequest {
		return bt.ProduceRequest(0, acks, v.Topic, bt.Part{Partition: partition, Records: bt.BatchOf(value).Encode()})
	}
	v.produce(partition, bt.BatchOf("before"), nil)
	v.expect(kerr.InvalidRequiredAcks, request(pick[int16](-2, 2), "refused"), 3)
	frame, _ := v.c.conn.Frame(request(0, v.name), between(3, 13))
	v.abandonIf(v.c.conn.TrySendFrame(frame) != nil)
	next := v.produce(partition, bt.BatchOf("after"), nil)
	var stored []string
	v.until(func() bool { stored = v.fetch(partition, next-1, 1); return stored != nil })
	v.want("the record before", v.name, stored[0])
}

// useFetchSession takes an incremental fetch session (KIP-227) through its life, with the mistakes that a client can make.
func (v *visit) useFetchSession() {
	const partition = 1
	offset := v.produce(partition, bt.BatchOf(v.name), nil)
	version, otherIDs := between(7, 12), int16(13)
	if oneIn(2) {
		version, otherIDs = between(13, 18), 12
	}
	var id int32
	fetch := func(want *kerr.Error, version int16, epoch int32, from ...bt.FetchFrom) *kmsg.FetchResponse {
		req := bt.FetchRequest(0, 0, v.Topic, from...)
		req.SessionID, req.SessionEpoch = id, epoch
		if from == nil {
			req.Topics = nil
			req.ForgottenTopics = []kmsg.FetchRequestForgottenTopic{{Topic: v.Topic.Name, TopicID: v.Topic.ID, Partitions: []int32{partition}}}
		}
		resp := v.c.call(req, version)
		v.abandonIf(resp == nil || slices.Contains(passing, errorOf(resp, nil)))
		v.wantError(want, errorOf(resp, nil), req, resp)
		return resp.(*kmsg.FetchResponse)
	}
	at := bt.FetchFrom{Partition: partition, Offset: offset}
	if id = fetch(nil, version, 0, at).SessionID; id == 0 { // The broker has no room for it.
		return
	}
	v.want("the session", id, fetch(nil, version, 1, at).SessionID)
	fetch(kerr.InvalidFetchSessionEpoch, version, pick[int32](1, 3), at)
	fetch(kerr.FetchSessionTopicIDError, otherIDs, 2, at)
	if oneIn(2) {
		v.want("a session without partitions", 0, fetch(nil, version, 2).SessionID)
	} else {
		v.want("a closed session", 0, fetch(nil, version, -1, at).SessionID)
	}
	fetch(kerr.FetchSessionIDNotFound, version, 3, at)
}
