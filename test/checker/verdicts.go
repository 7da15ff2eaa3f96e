package checker

import (
	"encoding/json"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	bt "millrace/test/brokertest"
)

// verdictTag is the private field of OffsetFetch that asks for a group's verdict, and holds it.
const verdictTag = 0x4D47

// TopicPartition names a partition.
type TopicPartition struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
}

// Verdict holds the figures on which a group is judged in one partition.
type Verdict struct {
	TopicPartition
	Start  int64   `json:"log_start_offset"`
	Offset int64   `json:"offset"`
	Lag    int64   `json:"lag"`
	Behind float64 `json:"behind_seconds"`
	Cause  string  `json:"cause"`
}

// VerdictRequest asks a coordinator for a group's verdict with its details. It needs version 8 or later.
func VerdictRequest(group string) *kmsg.OffsetFetchRequest {
	g := kmsg.OffsetFetchRequestGroup{Group: group, MemberEpoch: -1}
	g.UnknownTags.Set(verdictTag, []byte{1})
	return &kmsg.OffsetFetchRequest{Groups: []kmsg.OffsetFetchRequestGroup{g}}
}

// VerdictsIn returns those of the response to a VerdictRequest. It has none before the coordinator has judged the group.
func VerdictsIn(resp *kmsg.OffsetFetchResponse) map[TopicPartition]Verdict {
	var report struct{ Partitions []Verdict }
	resp.Groups[0].UnknownTags.Each(func(tag uint32, field []byte) {
		if tag == verdictTag && json.Unmarshal(field, &report) != nil {
			report.Partitions = nil
		}
	})

	all := map[TopicPartition]Verdict{}
	for _, v := range report.Partitions {
		all[v.TopicPartition] = v
	}
	return all
}

// compareVerdicts gives each partition of a topic another lag, which the coordinator must learn from its leader.
func (v *visit) compareVerdicts() {
	const partitions = 4
	topic := v.createTopic(partitions, nil)
	succeed := func(req kmsg.Request, oldest int16) kmsg.Response {
		resp, err := v.try(req, oldest)
		v.abandonIf(err != nil) // Another node may not know the topic yet.
		return resp
	}
	lagOf := func(partition int32) int64 { return int64(partition) + 1 }

	for _, p := range succeed(bt.MetadataRequest(topic.Name), 1).(*kmsg.MetadataResponse).Topics[0].Partitions {
		v.c = v.connect(p.Leader)
		unread := bt.BatchOf(make([]string, lagOf(p.Partition))...)
		succeed(bt.ProduceRequest(0, -1, topic, bt.Part{Partition: p.Partition, Records: unread.Encode()}), 3)
	}
	v.toCoordinator()
	for p := range int32(partitions) {
		commit := (&bt.Member{Group: v.name, Generation: -1}).CommitRequest(topic, 0, nil)
		commit.Topics[0].Partitions[0].Partition = p
		succeed(commit, 0)
	}

	v.until(func() bool {
		known := 0
		for _, verdict := range VerdictsIn(ask[*kmsg.OffsetFetchResponse](v, VerdictRequest(v.name), 8)) {
			if verdict.Lag != 0 { // Its leader has answered, with a high watermark that is not behind.
				v.want(fmt.Sprint("the lag in partition ", verdict.Partition), lagOf(verdict.Partition), verdict.Lag)
				known++
			}
		}
		return known == partitions
	})
	v.deleteTopic(topic)
}
